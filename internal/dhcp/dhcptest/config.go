package dhcptest

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// dnsmasq needs no configuration file: everything is in the arguments.
func (s *Server) dnsmasq() []string {
	c := s.cfg
	args := []string{"--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--group=root", "--pid-file=", "--port=0",
		"--log-dhcp", "--log-facility=-", "--no-resolv", "--no-hosts", "--interface=" + c.Link,
		"--dhcp-lease-max=2000", "--dhcp-leasefile=" + filepath.Join(s.dir, "leases")}
	seconds := int(c.Lease.Seconds())
	if c.Authoritative {
		args = append(args, "--dhcp-authoritative")
	}
	if !c.Ping {
		args = append(args, "--no-ping")
	}
	option := func(name6 string, code int, value string) {
		switch {
		case value == "":
		case !c.Subnet.Addr().Is6():
			args = append(args, fmt.Sprintf("--dhcp-option=%d,%s", code, value))
		case name6 != "":
			args = append(args, fmt.Sprintf("--dhcp-option=option6:%s,%s", name6, value))
		}
	}
	if c.Subnet.Addr().Is6() {
		args = append(args, fmt.Sprintf("--dhcp-range=%s,%s,%d,%d", c.First, c.Last, c.Subnet.Bits(), seconds))
	} else {
		args = append(args, fmt.Sprintf("--dhcp-range=%s,%s,%s,%d", c.First, c.Last, mask(c.Subnet), seconds))
	}
	if c.Router.IsValid() {
		option("", 3, c.Router.String())
	}
	if c.MTU != 0 {
		option("", 26, fmt.Sprint(c.MTU))
	}
	if c.Renew != 0 {
		option("", 58, fmt.Sprint(c.Renew.Seconds()))
		option("", 59, fmt.Sprint(c.Rebind.Seconds()))
	}
	option("dns-server", 6, c.servers(","))
	option("domain-search", 15, c.Domain)
	var routes []string
	for _, r := range c.Routes {
		routes = append(routes, r.To.String(), r.Via.String())
	}
	option("", 121, strings.Join(routes, ","))
	for _, r := range c.Reservations {
		who := r.MAC + r.Name
		if r.ClientID != nil {
			who = "id:" + colons(r.ClientID)
		}
		address := r.Address.String()
		if r.Address.Is6() {
			address = "[" + address + "]"
		}
		args = append(args, fmt.Sprintf("--dhcp-host=%s,%s", who, address))
	}
	return args
}

func (s *Server) isc(six bool) []string {
	c := s.cfg
	var b strings.Builder
	line := func(format string, arg ...any) { fmt.Fprintf(&b, format+";\n", arg...) }
	line("ddns-update-style none")
	line("dhcp-cache-threshold 0") // with its default cache threshold, dhcpd does not extend a lease in its first quarter
	line("ping-check %t", c.Ping)
	line("default-lease-time %[1]d;max-lease-time %[1]d;min-lease-time %[1]d", int(c.Lease.Seconds()))
	if c.Authoritative {
		line("authoritative")
	}
	if six {
		if len(c.DNS) > 0 {
			line("option dhcp6.name-servers %s", c.servers(", "))
		}
		if c.Domain != "" {
			line("option dhcp6.domain-search %q", c.Domain)
		}
		fmt.Fprintf(&b, "subnet6 %s { range6 %s %s; }\n", c.Subnet, c.First, c.Last)
	} else {
		line("option rfc3442 code 121 = array of unsigned integer 8")
		if c.Router.IsValid() {
			line("option routers %s", c.Router)
		}
		if len(c.DNS) > 0 {
			line("option domain-name-servers %s", c.servers(", "))
		}
		if c.Domain != "" {
			line("option domain-name %q", c.Domain)
		}
		if c.MTU != 0 {
			line("option interface-mtu %d", c.MTU)
		}
		if r := c.routes(); len(r) > 0 {
			line("option rfc3442 %s", decimal(r))
		}
		if c.Renew != 0 {
			line("option dhcp-renewal-time %.0f", c.Renew.Seconds())
			line("option dhcp-rebinding-time %.0f", c.Rebind.Seconds())
		}
		addresses := fmt.Sprintf("range %s %s;", c.First, c.Last)
		if c.Failover != nil {
			b.WriteString(c.failoverPeer())
			addresses = fmt.Sprintf(`pool { failover peer "pair"; %s }`, addresses)
		}
		fmt.Fprintf(&b, "subnet %s netmask %s { %s }\n", c.Subnet.Masked().Addr(), mask(c.Subnet), addresses)
	}
	for i, r := range c.Reservations {
		who := "hardware ethernet " + r.MAC
		if r.ClientID != nil {
			who = "option dhcp-client-identifier " + colons(r.ClientID)
		}
		fmt.Fprintf(&b, "host h%d { %s; fixed-address %s; }\n", i, who, r.Address)
	}
	family := map[bool]string{false: "-4", true: "-6"}[six]
	leases := filepath.Join(s.dir, "leases")
	if _, err := os.Stat(leases); err != nil { // dhcpd requires the lease file to exist
		s.write("leases", "")
	}
	return []string{family, "-f", "-d", "-cf", s.write("dhcpd.conf", b.String()), "-lf", leases,
		"-pf", filepath.Join(s.dir, "dhcpd.pid"), c.Link}
}

// failoverPeer returns dhcpd's declaration of a pair in which each server answers half of the new clients.
func (c *Config) failoverPeer() string {
	role := "secondary;"
	if c.Failover.Primary {
		role = fmt.Sprintf("primary; split 128; mclt %.0f;", c.Lease.Seconds())
	}
	return fmt.Sprintf(`failover peer "pair" {
	%s
	address %s; port 647;
	peer address %s; peer port 647;
	max-response-delay 60; max-unacked-updates 10; load balance max seconds 3;
}
`, role, c.Failover.Own, c.Failover.Partner)
}

func (s *Server) kea(six bool) []string {
	type object = map[string]any
	c := s.cfg
	var options []object
	option := func(name, data string) {
		if data != "" {
			options = append(options, object{"name": name, "data": data})
		}
	}
	seconds := int(c.Lease.Seconds())
	subnet := object{"id": 1, "subnet": c.Subnet.Masked().String(), "interface": c.Link,
		"pools": []object{{"pool": fmt.Sprintf("%s - %s", c.First, c.Last)}}}
	root := object{
		// Kea retries opening its sockets, because a busy kernel reports a link's carrier late.
		"interfaces-config": object{"interfaces": []string{c.Link}, "service-sockets-max-retries": 100, "service-sockets-retry-wait-time": 100},
		"lease-database":    object{"type": "memfile", "persist": true, "name": filepath.Join(s.dir, "leases"), "lfc-interval": 0},
		"valid-lifetime":    seconds,
		"loggers": []object{{"name": "kea-dhcp4", "severity": "INFO", "output_options": []object{{"output": "stdout", "flush": true}}},
			{"name": "kea-dhcp6", "severity": "INFO", "output_options": []object{{"output": "stdout", "flush": true}}}},
	}
	name, list := "Dhcp4", "subnet4"
	if six {
		name, list = "Dhcp6", "subnet6"
		root["preferred-lifetime"] = seconds
		// Kea's default server identifier would be stored in a file below /var.
		root["server-id"] = object{"type": "EN", "enterprise-id": 1, "identifier": "77", "persist": false}
		option("dns-servers", c.servers(", "))
		option("domain-search", c.Domain)
	} else {
		root["authoritative"] = c.Authoritative
		if c.Renew != 0 {
			root["renew-timer"] = c.Renew.Seconds()
			root["rebind-timer"] = c.Rebind.Seconds()
		}
		if c.Router.IsValid() {
			option("routers", c.Router.String())
		}
		option("domain-name-servers", c.servers(", "))
		option("domain-name", c.Domain)
		if c.MTU != 0 {
			option("interface-mtu", fmt.Sprint(c.MTU))
		}
		if r := c.routes(); len(r) > 0 {
			options = append(options, object{"code": 121, "space": "dhcp4", "csv-format": false, "data": hex.EncodeToString(r)})
		}
	}
	var reservations []object
	for _, r := range c.Reservations {
		o := object{"hw-address": r.MAC, "ip-address": r.Address.String()}
		if r.ClientID != nil {
			o = object{"client-id": colons(r.ClientID), "ip-address": r.Address.String()}
		}
		reservations = append(reservations, o)
	}
	if reservations != nil {
		subnet["reservations"] = reservations
	}
	root["option-data"], root[list] = append([]object{}, options...), []object{subnet}
	b, err := json.Marshal(object{name: root})
	if err != nil {
		s.tb.Fatal(err)
	}
	return []string{"-c", s.write("kea.conf", string(b))}
}

// udhcpd returns the arguments for busybox's udhcpd. It ignores Ping, and also Authoritative, because udhcpd always is
// authoritative.
func (s *Server) udhcpd() []string {
	c := s.cfg
	var b strings.Builder
	line := func(format string, arg ...any) { fmt.Fprintf(&b, format+"\n", arg...) }
	line("start %s\nend %s\ninterface %s", c.First, c.Last, c.Link)
	line("auto_time 0\nmin_lease 1")
	line("offer_time %d", int(cmp.Or(c.OfferTime, 2*time.Second).Seconds()))
	line("lease_file %s\npidfile %s", filepath.Join(s.dir, "leases"), filepath.Join(s.dir, "udhcpd.pid"))
	script := s.write("copy", "#!/bin/sh\ncp $1 $1.part && mv $1.part $1.whole\n") // Server.written reads the copy of the lease file that this script makes
	if err := os.Chmod(script, 0o700); err != nil {
		s.tb.Fatal(err)
	}
	line("notify_file %s", script)
	line("opt lease %d\nopt subnet %s", int(c.Lease.Seconds()), mask(c.Subnet))
	if c.Renew != 0 {
		line("opt 58 %08x\nopt 59 %08x", int(c.Renew.Seconds()), int(c.Rebind.Seconds()))
	}
	if c.Router.IsValid() {
		line("opt router %s", c.Router)
	}
	if len(c.DNS) > 0 {
		line("opt dns %s", c.servers(" "))
	}
	if c.Domain != "" {
		line("opt domain %s", c.Domain)
	}
	if c.MTU != 0 {
		line("opt mtu %d", c.MTU)
	}
	for _, r := range c.Routes {
		line("opt staticroutes %s %s", r.To.Masked(), r.Via)
	}
	for _, r := range c.Reservations {
		line("static_lease %s %s", r.MAC, r.Address)
	}
	return []string{"udhcpd", "-f", "-a", "0", s.write("udhcpd.conf", b.String())}
}

// routes returns the value of option 121.
func (c *Config) routes() []byte {
	var b []byte
	for _, r := range c.Routes {
		b = append(b, byte(r.To.Bits()))
		b = append(b, r.To.Masked().Addr().AsSlice()[:(r.To.Bits()+7)/8]...)
		b = append(b, r.Via.AsSlice()...)
	}
	return b
}

// servers formats the name servers. Each program has its own form for IPv6.
func (c *Config) servers(sep string) string {
	var out []string
	for _, a := range c.DNS {
		s := a.String()
		if a.Is6() && sep == "," { // only dnsmasq uses the comma, and it needs brackets around IPv6 addresses
			s = "[" + s + "]"
		}
		out = append(out, s)
	}
	return strings.Join(out, sep)
}

func mask(p netip.Prefix) string { return net.IP(net.CIDRMask(p.Bits(), 32)).String() }

func colons(b []byte) string { return net.HardwareAddr(b).String() }

// decimal formats bytes as an array for dhcpd.
func decimal(b []byte) string {
	var out []string
	for _, x := range b {
		out = append(out, fmt.Sprint(x))
	}
	return strings.Join(out, ", ")
}
