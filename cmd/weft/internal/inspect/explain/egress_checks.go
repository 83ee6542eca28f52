package explain

import (
	"fmt"
	"net"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/allowlist"
)

// egressAllowlist returns the name of the sender's network and its egress_allow, if that list applies to the
// receiver.
func (f *Facts) egressAllowlist() (string, allowlist.List) {
	from, _ := f.From.endpoint()
	to, _ := f.To.endpoint()
	n, ok := f.network(from.Network)
	if !ok || n.Options["egress_allow"] == "" || to.Network == from.Network {
		return "", nil
	}
	if f.To.Kind == Address && slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(f.To.Addr) }) {
		return "", nil // the receiver is a container of this network on another host
	}
	list, _ := allowlist.Parse(n.Options["egress_allow"]) // the plugin has validated the option
	return from.NetworkName, list
}

// listed reports whether egress_allow allows the receiver's address.
func (f *Facts) listed(list allowlist.List) bool {
	return list.Reaches(f.To.Addr, f.Port, f.To.Kind == ThisHost)
}

// redirected reports whether egress_allow sends the packet to weft's proxy or DNS server on this host.
func (f *Facts) redirected() bool {
	by, list := f.egressAllowlist()
	if f.UDP {
		return by != "" && f.Port == stubresolver.Port && !f.listed(list)
	}
	return by != "" && f.Port != 0 && !f.listed(list)
}

// site reports whether the user gave the receiver as a DNS name.
func (f *Facts) site() bool { return f.To.Kind == Address && f.To.Named }

// checkEgress checks that egress_allow lists the receiver, or may list its name. The probe cannot show this,
// because weft's proxy accepts the connection before it decides.
func (w *pathCheck) checkEgress() {
	by, list := w.egressAllowlist()
	if by == "" || w.Port == 0 || w.UDP || w.listed(list) {
		return
	}
	if w.site() && !list.Name(w.To.Name, w.Port) || w.To.Kind == ThisHost || !list.NamesAt(w.Port) {
		w.block("host", w.egressRefused())
	}
}

// egressRefused returns the cause for a receiver that egress_allow lacks. An entry counts for the whole network, and
// opens all ports unless it has one, so the remedy says that.
func (f *Facts) egressRefused() cause {
	from, _ := f.From.endpoint()
	_, list := f.egressAllowlist()
	entry := f.To.Addr.String()
	allowed := "all traffic to that address"
	if f.Port != 0 && !f.UDP {
		if f.site() && !list.Name(f.To.Name, f.Port) {
			entry = f.To.Name
		}
		entry = net.JoinHostPort(entry, fmt.Sprint(f.Port))
		allowed = "that"
	}
	do := fmt.Sprintf("to allow %s for all containers of network %s: %s",
		allowed, from.NetworkName, f.changeAdvice(from, netchange.Option("egress_allow", list.String()+","+entry)))
	if f.To.Kind == Container { // With an entry, weft would still keep two bridges apart.
		do = f.joinAdvice()
	}
	return cause{EgressRefused, from.NetworkName, fmt.Sprintf("egress_allow of network %s does not allow it", from.NetworkName), do}
}
