package upgradenotes

import "slices"

// findIPv4ForwardingByWeft finds a host on which weft has turned IPv4 forwarding on. Other programs may rely on that.
func findIPv4ForwardingByWeft(f Facts) []string {
	if !slices.Contains(f.Status.Guard, "ipv4") {
		return nil
	}
	return []string{"weft has turned IPv4 forwarding on. From the next boot, it turns it off again after the last container, and until then " +
		"the host forwards for everybody while no container runs. If a VPN, virtual machines or Docker's own networks need forwarding, " +
		"add net.ipv4.ip_forward=1 to /etc/sysctl.d, which lets the host forward all that its firewall admits"}
}
