package health

// These findings are about the host's firewall, routes and interfaces.
const (
	RepairRepeating   Code = "repair-repeating"
	RepairIncomplete  Code = "repair-incomplete"
	ForwardClosed     Code = "forward-closed"
	ForwardDrops      Code = "forward-drops"
	ForwardOpen       Code = "forward-open"
	ForwardWasOpen    Code = "forward-was-open"
	FirewallCloses    Code = "firewall-closes"
	FirewallFlushes   Code = "firewall-flushes"
	FirewallReload    Code = "firewall-reload"
	FirewallSaved     Code = "firewall-saved"
	LinksManaged      Code = "links-managed"
	ForeignAddress    Code = "foreign-address"
	FirewallBypassed  Code = "firewall-bypassed"
	RuleBypassed      Code = "rule-bypassed"
	RuleDiffers       Code = "rule-differs"
	RuleUnreached     Code = "rule-unreached"
	FirewallOpen      Code = "firewall-open"
	UFWBypassed       Code = "ufw-bypassed"
	ForwardingOff     Code = "forwarding-off"
	ForwardingGuarded Code = "forwarding-guarded"
	ForwardingLeftOn  Code = "forwarding-left-on"
	RouteMissing      Code = "route-missing"
	SubnetOverlaps    Code = "subnet-overlaps"
	SubnetFiltered    Code = "subnet-filtered"
	ARPIgnored        Code = "arp-ignored"
)

func hostKinds() map[Code]Kind {
	return map[Code]Kind{
		RepairRepeating: {
			Severity: Warning, Title: "the same repair is needed again and again",
			Follows: "containers may be unreachable in between; weft repairs the firewall at once, but some interfaces only every 30 seconds",
			Do:      "find the program that undoes it, with `ip monitor` or `nft monitor`, and make it leave weft's objects alone",
		},
		RepairIncomplete: {
			Severity: Error, Title: "not everything could be repaired", Cuts: true,
			Follows: "some interfaces, routes or firewall rules are wrong, and containers may be unreachable",
			Do:      "fix the cause in the error; weft tries again every 30 seconds",
		},
		ForwardClosed: {
			Severity: Error, Title: "FORWARD drops packets that weft allows", Cuts: true, From: []Code{PluginDown},
			Follows: "containers reach nothing outside their network, and nobody reaches their published ports",
			Do:      "wait 30 seconds: if the plugin runs, it adds its rule again",
		},
		ForwardDrops: {
			Severity: Warning, Title: "a rule in FORWARD drops packets before weft can allow them", Cuts: true,
			Follows: "containers reach nothing through that interface, or nobody there reaches them",
			Do:      "remove the rule, unless it is meant for containers too",
		},
		ForwardOpen: {
			Severity: Warning, Title: "a rule of weft's in FORWARD has lost its mark match",
			Follows: "the host forwards everybody's packets, until a running plugin replaces the rule",
			Do:      "save the firewall again, as with netfilter-persistent save: docs/firewall.md, Saving the firewall",
		},
		ForwardWasOpen: {
			Severity: Note, Title: "weft has replaced a damaged rule that let the host forward everything",
			Follows: "traffic that only this rule allowed is dropped now, and the rule returns if the saved firewall still has it",
			Do:      "allow that traffic with rules of your own, and save the firewall again: docs/firewall.md, Saving the firewall",
		},
		FirewallCloses: {
			Severity: Warning, Title: "another firewall drops forwarded packets, and has no rule for those of weft", Cuts: true,
			Follows: "connections from and to containers time out, unless other rules there allow them",
			Do:      "accept weft's mark there: docs/firewall.md",
		},
		FirewallFlushes: {
			Severity: Note, Title: "a reload of the firewall removes weft's rules too",
			Follows: "a running plugin restores them within a second; a stopped one leaves networks open to each other",
			Do:      "reload the firewall only while the plugin runs, and by its systemd service, for which weft install adds a drop-in",
		},
		FirewallReload: {
			Severity: Note, Title: "a saved firewall has rules of weft's that a reload may not load",
			Follows: "at boot, your rules load without weft's; but a reload can fail, and then applies none of your changes",
			Do:      "delete weft's rules from the file: docs/firewall.md, Saving the firewall",
		},
		FirewallSaved: {
			Severity: Warning, Title: "a saved firewall has rules of weft's that cannot load at boot",
			Follows: "nft refuses the whole file, and the host starts without your rules",
			Do:      "delete weft's rules from the file: docs/firewall.md, Saving the firewall",
		},
		LinksManaged: {
			Severity: Warning, Title: "a network manager configures weft's interfaces",
			Follows: "containers can be cut off, and the host can lose its default route, its DNS server or its name on the LAN",
			Do:      "type weft install",
		},
		ForeignAddress: {
			Severity: Warning, Title: "an interface of weft's has another program's address or route", From: []Code{LinksManaged},
			Follows: "the host's own traffic can leave by that interface and get lost",
			Do:      "unless you want that, keep that program off the interface, and remove what it has added",
		},
		FirewallBypassed: {
			Severity: Warning, Title: "Docker leaves the firewall alone, but weft's published ports bypass it",
			Follows: "anyone who can reach this host can reach these ports, while the firewall decides about Docker's own ports; " +
				"the setting HOST_FIREWALL=true prevents that on new networks",
			Do: "weft network update NETWORK -o host_firewall=true",
		},
		RuleBypassed: {
			Severity: Warning, Title: "weft's packets bypass a rule of the host",
			Follows: "connections pass that would not with Docker's bridge, or pass under the host's address",
			Do:      "rewrite the rule: docs/parity.md, Rules that work differently",
		},
		RuleDiffers: {
			Severity: Note, Title: "a rule of the host has another effect with weft than with Docker's bridge",
			Follows: "the rule may not do what it was written for",
			Do:      "if that matters, rewrite the rule: docs/parity.md, Rules that work differently",
		},
		RuleUnreached: {
			Severity: Warning, Title: "a rule in DOCKER-USER is never reached",
			Follows: "the packets that it should drop pass",
			Do:      "put the rule and its exceptions into the chain FORWARD of the table mangle, which comes first",
		},
		FirewallOpen: {
			Severity: Warning, Title: "a network leaves its ports to the host's firewall, which forwards by default",
			Follows: "anyone who can reach this host can reach these ports, unless a rule for forwarded packets denies that",
			Do:      "let the firewall drop forwarded packets by default: docs/firewall.md",
		},
		UFWBypassed: {
			Severity: Warning, Title: "published ports bypass ufw's rules",
			Follows: "anyone who can reach this host can reach these ports, unless a policy closes them to all but the LAN",
			Do:      "set such a policy: docs/firewall.md, ufw",
		},
		ForwardingOff: {
			Severity: Error, Title: "IP forwarding is off", Cuts: true, From: []Code{PluginDown},
			Follows: "containers reach nothing outside their network, and nobody reaches their published ports",
			Do:      "wait 30 seconds: if the plugin runs, it switches it on again; look in /etc/sysctl.d for what switches it off",
		},
		ForwardingGuarded: {
			Severity: Note, Title: "weft guards forwarding that it cannot turn off",
			Follows: "the host routes only for containers while they run, and for everybody after the last one stops",
			Do:      "unless the host is a router, reboot; to let a router forward for everybody, type weft set FORWARD_GUARD=off",
		},
		ForwardingLeftOn: {
			Severity: Warning, Title: "forwarding that weft turned on has no guard", From: []Code{PluginDown},
			Follows: "the host routes for everybody, unless its firewall forbids that",
			Do:      "start the plugin, or turn forwarding off: docs/firewall.md, Forwarding",
		},
		RouteMissing: {
			Severity: Note, Title: "this host has no default route",
			Follows: "containers reach nothing outside the host's own subnets, like the host itself",
			Do: "if it had one, an interface that was down has lost it: ip route add default via ROUTER; " +
				"or restart the host's networking, which interrupts all its connections",
		},
		SubnetOverlaps: {
			Severity: Warning, Title: "the subnet overlaps a route of the host", Cuts: true,
			Follows: "in the overlap, either the containers or the route's destinations are unreachable",
			Do:      "create the network again with another --subnet",
		},
		SubnetFiltered: {
			Severity: Warning, Title: "strict rp_filter drops packets from the host's own subnet", Cuts: true,
			Follows: "the host answers no ARP requests there, so clients cannot reach published ports",
			Do: "allow LAN access in the VPN; or loosen the filter, which then lets forged source addresses in there: " +
				"sysctl -w net.ipv4.conf.INTERFACE.rp_filter=2, also in /etc/sysctl.d",
		},
		ARPIgnored: {
			Severity: Note, Title: "the plugin answers ARP requests that the kernel ignores",
			Follows: "IPv4 between these containers and the host works only while the plugin runs",
			Do: "if all interfaces of the host may answer ARP requests from other subnets: " +
				"sysctl -w net.ipv4.conf.all.arp_ignore=1, also in /etc/sysctl.d",
		},
	}
}
