package health

// The plugin reports these findings about itself.
const (
	PluginFailed     Code = "plugin-failed"
	TaskEnded        Code = "task-ended"
	MetricsUnserved  Code = "metrics-unserved"
	SettingWrong     Code = "setting-wrong"
	IdentityChanged  Code = "identity-changed"
	RepairIncomplete Code = "repair-incomplete"
	RepairRepeating  Code = "repair-repeating"
	NetworkCut       Code = "network-cut"
	ParentRenumbered Code = "parent-renumbered"
	NamesUnserved    Code = "names-unserved"
	EndpointLost     Code = "endpoint-lost"
	PortWaiting      Code = "port-waiting"
	PortLost         Code = "port-lost"
	AddressConflict  Code = "address-conflict"
	AddressChanged   Code = "address-changed"
	GatewayOutdated  Code = "gateway-outdated"
	RouterChanged    Code = "router-changed"
	LeaseRefused     Code = "lease-refused"
	PortWithheld     Code = "port-withheld"
	SenderRefused    Code = "sender-refused"
	SenderUnchecked  Code = "sender-unchecked"
	MisreadOption    Code = "misread-option"
	WayOutMissing    Code = "way-out-missing"
	GroupMissing     Code = "group-missing"
	PolicyLost       Code = "policy-lost"
	PoolFull         Code = "pool-full"
	DHCPFallback     Code = "dhcp-fallback"
	AddressStranded  Code = "address-stranded"
	LeaseTrouble     Code = "lease-trouble"
	ServerTrouble    Code = "server-trouble"
	AddressOrphan    Code = "address-orphan"
	Unclaimed        Code = "unclaimed"
	HostUnreachable  Code = "host-unreachable"
	HostRefused      Code = "host-refused"
	HostIDDuplicate  Code = "host-id-duplicate"
	EtcdUnavailable  Code = "etcd-unavailable"
	ClusterConflict  Code = "cluster-conflict"
	HostIndirect     Code = "host-indirect"
	HostRelayed      Code = "host-relayed"
	HostAlone        Code = "host-alone"
)

// `weft doctor` reports these findings about the host.
const (
	PluginDown        Code = "plugin-down"
	PluginDamaged     Code = "plugin-damaged"
	VersionDiffers    Code = "version-differs"
	ForwardClosed     Code = "forward-closed"
	ForwardDrops      Code = "forward-drops"
	ForwardOpen       Code = "forward-open"
	ForwardWasOpen    Code = "forward-was-open"
	FirewallCloses    Code = "firewall-closes"
	FirewallFlushes   Code = "firewall-flushes"
	RuleBypassed      Code = "rule-bypassed"
	RuleDiffers       Code = "rule-differs"
	RuleUnreached     Code = "rule-unreached"
	FirewallSaved     Code = "firewall-saved"
	LinksManaged      Code = "links-managed"
	ForeignAddress    Code = "foreign-address"
	UFWBypassed       Code = "ufw-bypassed"
	FirewallBypassed  Code = "firewall-bypassed"
	FirewallOpen      Code = "firewall-open"
	PolicyTemporary   Code = "policy-temporary"
	DenyUnmatched     Code = "deny-unmatched"
	RoutedPolicy      Code = "routed-policy"
	WayOutBypassed    Code = "way-out-bypassed"
	EngineEgress      Code = "engine-egress"
	ForwardingOff     Code = "forwarding-off"
	ForwardingGuarded Code = "forwarding-guarded"
	ForwardingLeftOn  Code = "forwarding-left-on"
	RouteMissing      Code = "route-missing"
	KernelUnfit       Code = "kernel-unfit"
	KernelLacks       Code = "kernel-lacks"
	KernelRefuses     Code = "kernel-refuses"
	KernelOld         Code = "kernel-old"
	EngineUnavailable Code = "engine-unavailable"
	EngineOld         Code = "engine-old"
	EngineDiffers     Code = "engine-differs"
	EngineStricter    Code = "engine-stricter"
	EngineUnread      Code = "engine-unread"
	PoolsIgnored      Code = "pools-ignored"
	MountMissing      Code = "mount-missing"
	StateFileMissing  Code = "state-file-missing"
	NetworkUnknown    Code = "network-unknown"
	NetworkForgotten  Code = "network-forgotten"
	ContainerDetached Code = "container-detached"
	ProjectFellBack   Code = "project-fell-back"
	ProjectNamesLost  Code = "project-names-lost"
	MoveUnfinished    Code = "move-unfinished"
	PortsUnknown      Code = "ports-unknown"
	ContainerRenamed  Code = "container-renamed"
	StartFailed       Code = "start-failed"
	AddressDisplaced  Code = "address-displaced"
	AddressLost       Code = "address-lost"
	AddressUnpinned   Code = "address-unpinned"
	ARPUnannounced    Code = "arp-unannounced"
	ServiceUnserved   Code = "service-unserved"
	SubnetOverlaps    Code = "subnet-overlaps"
	SubnetFiltered    Code = "subnet-filtered"
	ARPIgnored        Code = "arp-ignored"
	SubnetElsewhere   Code = "subnet-elsewhere"
	ParentWireless    Code = "parent-wireless"
	ParentFiltered    Code = "parent-filtered"
	MACFiltered       Code = "mac-filtered"
	DHCPUnavailable   Code = "dhcp-unavailable"
	DHCPOtherSubnet   Code = "dhcp-other-subnet"
	DHCPSeveral       Code = "dhcp-several"
	PathNarrow        Code = "path-narrow"
	PortClosed        Code = "port-closed"
	ParentUnplugged   Code = "parent-unplugged"
	ClockFree         Code = "clock-free"
	SpareKeys         Code = "spare-keys"
	SpaceLow          Code = "space-low"
	FilesLow          Code = "files-low"
	LeftBehind        Code = "left-behind"
	Unchecked         Code = "unchecked"
)

// `weft doctor` finds these inside running containers.
const (
	ContainerCutOff     Code = "container-cut-off"
	ResolverMissing     Code = "resolver-missing"
	HostResolverMissing Code = "host-resolver-missing"
)

// `weft doctor` reports these findings about loopback ports on routed networks, and about IPAM options that had no
// effect.
const (
	LoopbackPortClosed Code = "loopback-port-closed"
	LoopbackPortOpen   Code = "loopback-port-open"
	IPAMOptionsIgnored Code = "ipam-options-ignored"
	IPAMOptionsDropped Code = "ipam-options-dropped"
)

// DHCPOverlap is the finding of `weft doctor` about a LAN network that has neither leases nor a range.
const DHCPOverlap Code = "dhcp-overlap"

// IPv6LeaseMissing is the finding of `weft doctor` about a container that has started without its DHCPv6 lease.
const IPv6LeaseMissing Code = "lease-missing"

// AccidentalAnycast is the finding of `weft doctor` about a network of mode routed without a range, space or server.
const AccidentalAnycast Code = "accidental-anycast"

// DriverUnregistered is the finding of `weft doctor` about a plugin that relies on a registration that Docker lacks.
const DriverUnregistered Code = "driver-unregistered"

// `weft doctor` reports these findings about a swarm.
const (
	NetworkRefused     Code = "network-refused"
	NetworkUnallocated Code = "network-unallocated"
	TasksUnallocated   Code = "tasks-unallocated"
	TasksRefused       Code = "tasks-refused"
	TasksUnserved      Code = "tasks-unserved"
	SocketMissing      Code = "socket-missing"
)

// retryAllocation makes a swarm's leader repeat its failed allocations, as it does whenever something is released.
const retryAllocation = "docker network create -d overlay weft-retry && docker network rm weft-retry"

var kinds = map[Code]Kind{
	PluginFailed: {
		Severity: Error, Title: "the plugin has failed",
		Follows: "every request from Docker fails with that error: no container with a weft network starts; running ones keep their traffic",
		Do:      "fix the cause in the error; the plugin tries again by itself",
	},
	TaskEnded: {
		Severity: Error, Title: "a background task has failed and is restarting",
		Follows: "repairs, DHCP renewals or cluster updates may be delayed",
		Do:      "look for the reason with `weft logs`",
	},
	MetricsUnserved: {
		Severity: Warning, Title: "metrics and the web page are unavailable",
		Follows: "Prometheus and browsers get no answer; networks are not affected",
		Do:      "stop the program that uses the port, or choose another with weft set METRICS=[ADDRESS]:PORT; weft tries again by itself",
	},
	SettingWrong: {
		Severity: Warning, Title: "a setting is wrong",
		Follows: "the plugin works, but not as the setting was meant",
		Do:      "correct it with weft set KEY=VALUE, or for the service in /etc/default/weft: docs/install.md, Settings",
	},
	IdentityChanged: {
		Severity: Warning, Title: "this host has a new identity for DHCP servers",
		Follows: "containers on DHCP networks have other MAC addresses, so the router's leases and reservations no longer apply",
		Do:      "take the former one back with `weft identity adopt DUID`, or on a clone run `weft identity keep`",
	},
	RepairRepeating: {
		Severity: Warning, Title: "the same repair is needed again and again",
		Follows: "containers may be unreachable in between; weft repairs the firewall at once, but some interfaces only every 30 seconds",
		Do:      "find the program that undoes it, with ip monitor or nft monitor, and make it leave weft's objects alone",
	},
	RepairIncomplete: {
		Severity: Error, Title: "not everything could be repaired", Cuts: true,
		Follows: "some interfaces, routes or firewall rules are wrong, and containers may be unreachable",
		Do:      "fix the cause in the error; weft tries again every 30 seconds",
	},
	NetworkCut: {
		Severity: Error, Title: "a network's containers are cut off from the LAN or from this host", Cuts: true,
		Follows: "the network's containers have no traffic on that parent",
		Do:      "look at the parent: ip link",
	},
	ParentRenumbered: {
		Severity: Warning, Title: "this host has moved out of the subnet of a LAN network",
		Follows: "the containers keep their addresses and reach each other; they reach the LAN only if it still has their subnet",
		Do:      "if the LAN has changed too, create the network again with the new --subnet",
	},
	NamesUnserved: {
		Severity: Warning, Title: "weft's DNS finds no containers",
		Follows: "the host and other hosts do not find the network's containers by name",
		Do:      "weft install --docker-socket: docs/install.md, Docker's socket",
	},
	PortLost: {
		Severity: Warning, Title: "a disconnect has closed published ports",
		Follows: "nobody reaches them until a restart publishes them under the rules of the container's remaining networks",
		Do:      "docker restart CONTAINER",
	},
	AddressConflict: {
		Severity: Error, Title: "a device on the LAN has a container's address",
		Follows: "clients reach sometimes the container and sometimes the device",
		Do:      "give the device another address, or the container (--ip, or weft address reserve); then: docker restart CONTAINER",
	},
	AddressChanged: {
		Severity: Note, Title: "a container did not get its previous address",
		Follows: "clients that use the previous address do not reach it",
		Do:      "tell them the new one; to keep devices off an address, reserve it at the router",
	},
	GatewayOutdated: {
		Severity: Error, Title: "a container still has the LAN's previous router",
		Follows: "without that router, it reaches only the LAN",
		Do:      "docker restart CONTAINER",
	},
	RouterChanged: {
		Severity: Warning, Title: "a network's gateway is not the LAN's router",
		Follows: "its containers may reach only the LAN; if that gateway works and is your choice, write off instead of on",
		Do:      "weft network follow-router NETWORK on, and restart its containers",
	},
	LeaseRefused: {
		Severity: Error, Title: "a DHCP server has taken back a running container's address",
		Follows: "another device may have it too, and clients then reach sometimes one and sometimes the other",
		Do:      "docker restart CONTAINER",
	},
	PortWithheld: {
		Severity: Warning, Title: "a port of `weft publish` stays closed",
		Follows: "nobody reaches it on this network, where it might admit clients that you did not choose",
		Do:      "to open it here: weft publish CONTAINER PORT; to forget it: weft unpublish CONTAINER PORT",
	},
	PortWaiting: {
		Severity: Warning, Title: "a published port waits for an address that this host does not have",
		Follows: "the port answers as soon as the host has the address",
		Do:      "if the address is mistyped or has changed, publish at one that `ip -br addr` shows",
	},
	EndpointLost: {
		Severity: Warning, Title: "a container's network interface has vanished", Cuts: true,
		Follows: "its container has no traffic on that network, if it runs",
		Do:      "if the container runs: docker restart CONTAINER",
	},
	SenderUnchecked: {
		Severity: Note, Title: "containers may use a forged source address",
		Follows: "a container can take over the traffic of others on its network",
		Do:      "weft network antispoof NETWORK on, unless one of them routes or has further addresses; or off, to keep it that way",
	},
	SenderRefused: {
		Severity: Note, Title: "a container uses a forged source address",
		Follows: "weft drops these frames",
		Do: "if the container may do that, connect it with endpoint option allowed_addresses= or antispoof=false, " +
			"but never a network's egress gateway: docs/firewall.md",
	},
	MisreadOption: {
		Severity: Warning, Title: "an option does not have the intended effect",
		Follows: "the network keeps the effect that it always had; a new network with this option is refused, or reads it as meant",
		Do:      "correct the option and create the network again; `weft policy set` corrects rules without that",
	},
	IPAMOptionsIgnored: {
		Severity: Warning, Title: "a network has IPAM options, but Docker's own IPAM",
		Follows: "the options have no effect",
		Do:      "create the network again with --ipam-driver weft:latest",
	},
	IPAMOptionsDropped: {
		Severity: Note, Title: "a LAN network was created by a version of Compose that drops `ipam: options`",
		Follows: "weft chooses addresses from the whole subnet, also those that a DHCP server assigns",
		Do:      "use weft network create NAME --lan and `external: true`; or set ip_range, or use Compose 5.5.1 or later",
	},
	DHCPOverlap: {
		Severity: Warning, Title: "weft chooses addresses from a whole LAN that has a DHCP server",
		Follows: "containers have no leases, so the server may give their addresses to other devices",
		Do:      "replace the network: weft network create NAME --lan, and in Compose `external: true`; or give it a range that the server does not use",
	},
	DenyUnmatched: {
		Severity: Warning, Title: "a deny rule names a group that no container has",
		Follows: "the rule denies nothing for that group",
		Do:      "for everybody write any, for public addresses internet, for a machine its address; or give containers the endpoint option group=",
	},
	RoutedPolicy: {
		Severity: Note, Title: "in mode routed without a cluster, groups apply on one host only",
		Follows: "the policy treats containers of other hosts as outside addresses",
		Do:      "connect the hosts with `weft cluster token` and `weft cluster join`, or name addresses or subnets in the rules",
	},
	WayOutMissing: {
		Severity: Warning, Title: "a network's egress gateway is missing", Cuts: true,
		Follows: "its containers reach only each other; published ports still work",
		Do:      "start that container",
	},
	GroupMissing: {
		Severity: Warning, Title: "a container has returned without its option group",
		Follows: "the deny rules of its former groups still apply to it, and their allow rules do not",
		Do:      "create it again with driver-opt=group=NAME (Compose: up -d --force-recreate); to leave the groups, name another, such as group=none",
	},
	PolicyLost: {
		Severity: Warning, Title: "the policy from `weft policy set` was lost when an earlier network with this name or subnet was removed",
		Follows: "traffic that it blocked is allowed; only ports of `weft publish` stay closed",
		Do:      "run `weft policy set` again",
	},
	PolicyTemporary: {
		Severity: Note, Title: "a policy is not in its network's options",
		Follows: "when the network is removed and created again, the policy is lost, and traffic that it blocked is allowed",
		Do:      "write the policy into the network's options",
	},
	WayOutBypassed: {
		Severity: Warning, Title: "a container can bypass its egress gateway",
		Follows: "it may reach the LAN and the internet past the tunnel, and Docker may resolve its names from the host",
		Do:      "disconnect it from the other network, or create that network with --internal",
	},
	PoolFull: {
		Severity: Warning, Title: "a pool is nearly full",
		Follows: "new containers may get no address",
		Do:      "create another network, or free unused addresses: weft address release --stranded",
	},
	DHCPFallback: {
		Severity: Warning, Title: "containers have addresses of dhcp_fallback",
		Follows: "the DHCP server does not know them: no settings and no names come from it",
		Do:      "create the containers again when the server is back",
	},
	IPv6LeaseMissing: {
		Severity: Warning, Title: "a container has started without an IPv6 lease",
		Follows: "the LAN reaches it only by IPv4, and at addresses from the router's advertisements",
		Do:      "restart the container when the DHCPv6 server is back",
	},
	EngineEgress: {
		Severity: Note, Title: "a tenant's traffic with the outside bypasses policies and rates",
		Follows: "they apply between its containers, but not to published ports or on the way out through docker_gwbridge",
		Do:      "create the network with --internal, and give containers that need the outside a second network without a tenant",
	},
	AddressStranded: {
		Severity: Note, Title: "an address is assigned, but no endpoint has it",
		Follows: "the address is not assigned to others until the pool is full",
		Do:      "weft address release --stranded",
	},
	StateFileMissing: {
		Severity: Warning, Title: "a file is missing from weft's state directory, which docker plugin rm deletes",
		Follows: "weft cannot reach this service, and new containers on its networks may not start",
		Do:      "put the token, certificate or socket there again",
	},
	ServerTrouble: {
		Severity: Warning, Title: "an address server fails or refuses",
		Follows: "new containers get spare addresses or none, their ports may lack labels, and removed networks keep their addresses",
		Do:      "check that the server runs, and read its log",
		From:    []Code{StateFileMissing},
	},
	AddressOrphan: {
		Severity: Warning, Title: "an address server and this host disagree about an address",
		Follows: "nobody can use the address, or another host may get it too",
		Do:      "stop the container that has it, if any; then weft address release --stranded",
	},
	LeaseTrouble: {
		Severity: Warning, Title: "a DHCP server did not renew a lease",
		Follows: "another device may get the container's address when the lease ends",
		Do:      "check that the DHCP server is running and still knows the container",
	},
	Unclaimed: {
		Severity: Note, Title: "some of weft's interfaces or rules belong to no known network",
		Follows: "weft leaves them as they are, because running containers may use them",
		Do:      "weft network restore, if Docker still has their networks; otherwise stop these containers, then weft network forget unclaimed",
	},
	HostUnreachable: {
		Severity: Warning, Title: "a host of the cluster is unreachable", Cuts: true, From: []Code{EtcdUnavailable, HostRefused, PortClosed},
		Follows: "its containers cannot be reached from this host",
		Do:      "start the host and weft there, or open the port for messages between hosts, 7947 by default and 7948 in a swarm, TCP and UDP, on both hosts",
	},
	HostRefused: {
		Severity: Warning, Title: "a host has not fully joined the cluster", Cuts: true, From: []Code{PortClosed},
		Follows: "containers of that host and of this one may not reach each other",
		Do:      "look at `weft logs` on both hosts",
	},
	HostIDDuplicate: {
		Severity: Error, Title: "two hosts have one ID", Cuts: true,
		Follows: "the two hosts undo each other's changes",
		Do:      "see `weft status peers`; on the copy: remove its networks with space=, then weft cluster new-id, then weft set --restart",
	},
	EtcdUnavailable: {
		Severity: Error, Title: "this host cannot tell which other hosts are reachable",
		Follows: "existing traffic continues; changes on other hosts are not seen",
		Do:      "check that etcd is running and reachable",
	},
	ClusterConflict: {
		Severity: Warning, Title: "hosts disagree about a network", Cuts: true,
		Follows: "some containers are reached at the wrong host, or not at all",
		Do:      "create the network with the same options on all hosts",
	},
	HostIndirect: {
		Severity: Warning, Title: "a host answers only through others or by TCP",
		Follows: "changes there arrive late, and the host may be taken for unreachable",
		Do:      "open the UDP port for messages between hosts, 7947 by default and 7948 in a swarm, on both hosts",
	},
	HostRelayed: {
		Severity: Note, Title: "encrypted packets have no direct path to a host",
		Follows: "a third host relays them, and its network carries them twice; without one, containers on the two hosts do not reach each other",
		Do:      "open the UDP port for encrypted packets, 7957 by default and 7958 in a swarm, between the two hosts",
	},
	HostAlone: {
		Severity: Warning, Title: "this host has overlay networks, and knows no other host",
		Follows: "their containers reach only those on this host",
		Do:      "connect the hosts with `weft cluster token` and `weft cluster join`: docs/clusters.md",
	},
	PluginDamaged: {
		Severity: Error, Title: "the plugin's files are damaged",
		Follows: "the plugin does not start, or cannot set up networks; replacing the files keeps its records and settings",
		Do:      "unpack the bundle again, and type weft-plugin/weft install; with the package: weft install",
	},
	PluginDown: {
		Severity: Error, Title: "no plugin answers", From: []Code{EngineUnavailable, PluginDamaged},
		Follows: "containers with a weft network do not start, and nothing is repaired; running ones keep their traffic",
		Do:      "docker plugin enable weft",
	},
	DriverUnregistered: {
		Severity: Error, Title: "the plugin runs, but Docker lacks its network driver",
		Follows: "containers with a weft network do not start, and no such network can be created",
		Do:      "weft set --restart",
	},
	VersionDiffers: {
		Severity: Note, Title: "this command and the plugin have different versions",
		Follows: "the command may not understand all that the plugin says",
		Do:      "run weft-plugin/weft install from the newer bundle, with --swarm or --plugin for a second plugin: docs/upgrade.md",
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
		Do:      "reload the firewall only while the plugin runs",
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
		Do:      "unless you want that, remove it with ip address del or ip route del, and keep that program off the interface",
	},
	FirewallBypassed: {
		Severity: Warning, Title: "Docker leaves the firewall alone, but weft's published ports bypass it",
		Follows: "anyone who can reach this host can reach these ports, while the firewall decides about Docker's own ports; " +
			"weft set HOST_FIREWALL=true prevents that on new networks",
		Do: "weft network update NETWORK -o host_firewall=true",
	},
	RuleBypassed: {
		Severity: Warning, Title: "weft's packets bypass a rule of the host",
		Follows: "connections pass that would not with Docker's bridge, or pass under the host's address",
		Do:      "rewrite the rule: docs/firewall.md, Rules that work differently",
	},
	RuleDiffers: {
		Severity: Note, Title: "a rule of the host has another effect with weft than with Docker's bridge",
		Follows: "the rule may not do what it was written for",
		Do:      "if that matters, rewrite the rule: docs/firewall.md, Rules that work differently",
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
	LoopbackPortClosed: {
		Severity: Warning, Title: "a port with a loopback address opens nothing on a routed network",
		Follows: "nothing answers at the loopback address, and other machines do not reach the port",
		Do:      "on this host, use the container's address; to open the port to other machines, publish it on 0.0.0.0 or [::]",
	},
	LoopbackPortOpen: {
		Severity: Warning, Title: "a port with a loopback address is open to other machines",
		Follows: "whoever has a route to the container reaches the port, because an earlier release opened it",
		Do:      "docker restart CONTAINER",
	},
	AccidentalAnycast: {
		Severity: Warning, Title: "other hosts of a routed network may assign the same addresses",
		Follows: "routers then spread the connections to one address over unrelated containers",
		Do:      "create the network again with another --ip-range on each host, or with --ipam-opt space=NAME or --ipam-opt server=URL",
	},
	ForwardingOff: {
		Severity: Error, Title: "IP forwarding is off", Cuts: true, From: []Code{PluginDown},
		Follows: "containers reach nothing outside their network, and nobody reaches their published ports",
		Do:      "wait 30 seconds: if the plugin runs, it switches it on again; look in /etc/sysctl.d for what switches it off",
	},
	ForwardingGuarded: {
		Severity: Note, Title: "weft guards forwarding that it cannot turn off",
		Follows: "the host routes only for containers while they run, and for everybody after the last one stops",
		Do: "if the host is a router, type weft set FORWARD_GUARD=off; otherwise reboot, or type " +
			"sysctl -w net.ipv6.conf.all.forwarding=0, which interrupts the containers' IPv6 for up to 30 seconds",
	},
	ForwardingLeftOn: {
		Severity: Warning, Title: "forwarding that weft turned on has no guard", From: []Code{PluginDown},
		Follows: "the host routes for everybody, unless its firewall forbids that",
		Do:      "start the plugin; or, if no container needs IPv6, type sysctl -w net.ipv6.conf.all.forwarding=0",
	},
	RouteMissing: {
		Severity: Note, Title: "this host has no default route",
		Follows: "containers reach nothing outside the host's own subnets, like the host itself",
		Do:      "if it had one, restart the host's networking, such as with systemctl restart networking: an interface that was down has lost its routes",
	},
	KernelUnfit: {
		Severity: Error, Title: "missing in this kernel, and needed for every network",
		Follows: "no network can be created",
		Do:      "use a kernel of your distribution, with its modules installed",
	},
	KernelLacks: {
		Severity: Note, Title: "missing in this kernel",
		Follows: "networks and containers that need it are refused; all others work",
		Do:      "if you need it, install the package with your kernel's modules, such as Ubuntu's linux-modules-extra",
	},
	KernelOld: {
		Severity: Note, Title: "this kernel is too old for some features",
		Follows: "these features do not work on this host; all others do",
		Do:      "boot a newer kernel if you need them; docs/install.md lists the alternatives",
	},
	KernelRefuses: {
		Severity: Note, Title: "in a user namespace, this kernel refuses rules that write into packets",
		Follows: "the options dscp, vip and publish=all are refused, swarm services have no virtual address, " +
			"and nft 1.0 cannot load a saved ruleset that has weft's tables",
		Do: "if you need one of these, run Docker in a virtual machine; for services, use --endpoint-mode dnsrr",
	},
	EngineUnavailable: {
		Severity: Warning, Title: "Docker does not answer", From: []Code{MountMissing},
		Follows: "containers neither start nor stop, and names are missing here",
		Do:      "systemctl status docker",
	},
	EngineDiffers: {
		Severity: Note, Title: "weft does not follow a setting of Docker",
		Follows: "weft's networks behave differently from Docker's own",
		Do:      "see docs/parity.md",
	},
	EngineStricter: {
		Severity: Warning, Title: "weft is more open than Docker's settings allow",
		Follows: "traffic passes that Docker's own network would stop or protect",
		Do:      "see docs/parity.md",
	},
	EngineUnread: {
		Severity: Note, Title: "Docker's network settings are not known for certain",
		Follows: "weft's networks may be more open than Docker's own",
		Do:      "compare dockerd's flags and daemon.json with docs/parity.md",
	},
	PoolsIgnored: {
		Severity: Warning, Title: "automatic subnets do not come from Docker's default-address-pools",
		Follows: "a network may get a subnet that your site uses, whose machines then cannot reach this host",
		Do:      "weft set POOLS=CIDR:SIZE",
	},
	EngineOld: {
		Severity: Warning, Title: "this version of Docker is older than those that weft is tested with",
		Follows: "weft may not work",
		Do:      "install Docker 20.10 or later",
	},
	MountMissing: {
		Severity: Warning, Title: "a path that the plugin mounts may be missing when Docker starts",
		Follows: "Docker then crashes at every start, and no container runs",
		Do:      "weft set engine.source=/var/run/docker.sock",
	},
	NetworkUnknown: {
		Severity: Error, Title: "Docker has a network that weft does not know",
		Follows: "its containers do not start again",
		Do:      "weft network restore",
		From:    []Code{StateFileMissing},
	},
	NetworkForgotten: {
		Severity: Warning, Title: "weft has a network that Docker does not know",
		Follows: "its subnet stays in use",
		Do:      "weft network forget ID",
	},
	ContainerCutOff: {
		Severity: Error, Title: "containers run without a working interface", Cuts: true, From: []Code{NetworkCut, AddressLost},
		Follows: "they have no traffic on that network; Linux deletes a LAN container's interface with its parent",
		Do:      "docker restart CONTAINER",
	},
	ResolverMissing: {
		Severity: Error, Title: "containers started while the host had no DNS server", Cuts: true,
		Follows: "they find no outside names; docs/troubleshooting.md says how to avoid that at the next boot",
		Do:      "docker restart CONTAINER",
	},
	HostResolverMissing: {
		Severity: Warning, Title: "containers have no DNS server, because the host has none",
		Follows: "they find no outside names, even after the host has got a server",
		Do:      "once the host's /etc/resolv.conf has a nameserver: docker restart CONTAINER",
	},
	ContainerDetached: {
		Severity: Warning, Title: "a container has lost the network that it was created on",
		Follows: "it starts and runs without that network; Docker has also forgotten its --ip, --alias and --driver-opt there, so add them, or recreate it",
		Do:      "docker network connect NETWORK CONTAINER",
	},
	ProjectFellBack: {
		Severity: Warning, Title: "a Compose project has fallen back to Docker's drivers",
		Follows: "docker compose -f skips weft's override, and leaves services stopped or without their names; " +
			"add the override to each such command, or move the project with --in-place",
		Do: "weft migrate, in the project's directory",
	},
	ProjectNamesLost: {
		Severity: Warning, Title: "containers of a Compose project have lost their service names",
		Follows: "other containers do not find them; this happens when Compose replaces a network without recreating the containers",
		Do:      "docker compose up -d --force-recreate, with all files of the project",
	},
	MoveUnfinished: {
		Severity: Error, Title: "the move of a network is unfinished",
		Follows: "the network may be missing, and its containers may be down until the move ends",
		Do:      "weft migrate --network NETWORK",
	},
	PortsUnknown: {
		Severity: Warning, Title: "a program reads a container's ports from Docker, which does not know them",
		Follows: "Traefik answers 404, or Prometheus loses the target: Docker takes neither -p nor EXPOSE from a network plugin",
		Do:      "tell the program the port; or weft network update NETWORK -o egress=engine",
	},
	AddressUnpinned: {
		Severity: Warning, Title: "containers can lose their LAN addresses",
		Follows: "they may get other addresses at a restart or reboot, because Docker before 29 does not tell weft which container starts",
		Do:      "weft address pin CONTAINER",
	},
	AddressDisplaced: {
		Severity: Warning, Title: "a stopped container's address was given to another container",
		Follows: "it gets another address at its next start",
		Do:      "start it, or remove it",
	},
	AddressLost: {
		Severity: Error, Title: "a container's address belongs to another host",
		Follows: "this happens after a forced takeover, or with a disk from a backup; " +
			"weft cuts the container off, except on another driver's network, where two containers may have the address",
		Do: "docker restart CONTAINER",
	},
	ContainerRenamed: {
		Severity: Warning, Title: "a container was renamed",
		Follows: "at its next start, it may get another IP and MAC address, and lacks its ports of weft publish",
		Do:      "weft address rename OLD NEW",
	},
	StartFailed: {
		Severity: Warning, Title: "a container with a restart policy is down",
		Follows: "it stays down after the cause is gone, because Docker does not try again; to leave it down, use docker update --restart no",
		Do:      "docker start CONTAINER",
	},
	ARPUnannounced: {
		Severity: Warning, Title: "Docker's own driver does not announce addresses from weft's IPAM",
		Follows: "a container restarts with a new MAC address, and its neighbors cannot reach it until their ARP entries expire",
		Do:      "create the network again with -d weft:latest, or give each container a --mac-address",
	},
	ServiceUnserved: {
		Severity: Error, Title: "nobody serves a service's address", Cuts: true, From: []Code{PluginDown},
		Follows: "connections to the service's name time out",
		Do:      "weft install --docker-socket --swarm on each node: docs/swarm.md; or docker service update --endpoint-mode dnsrr SERVICE",
	},
	NetworkRefused: {
		Severity: Error, Title: "weft has refused a network of the swarm",
		Follows: "Docker lists it without a driver, and its tasks stay New",
		Do:      "correct that, remove the network, and create it again",
	},
	NetworkUnallocated: {
		Severity: Warning, Title: "the swarm's leader has not set up a network",
		Follows: "Docker lists it without a driver, and its tasks stay New",
		Do:      "see weft doctor and Docker's log on the leader; if only its plugin was stopped: " + retryAllocation,
	},
	TasksUnallocated: {
		Severity: Error, Title: "tasks wait for an address from the swarm's leader",
		Follows: "they stay New; the leader's plugin was stopped or the subnet is full, and Docker seldom tries again",
		Do:      "once the leader's plugin runs: " + retryAllocation,
	},
	TasksRefused: {
		Severity: Warning, Title: "a service's tasks fail",
		Follows: "the service has fewer tasks than it should",
		Do:      "fix the cause in the error; docker service ps --no-trunc SERVICE shows the node",
	},
	TasksUnserved: {
		Severity: Error, Title: "a service's address does not lead to this node's tasks", Cuts: true,
		Follows: "they get no connections to the service's name",
		Do:      "weft install --docker-socket --swarm",
	},
	SocketMissing: {
		Severity: Note, Title: "the swarm's plugin lacks Docker's socket",
		Follows: "services need --endpoint-mode dnsrr, or their tasks on this node get no connections to their name",
		Do:      "weft install --docker-socket --swarm",
	},
	SubnetOverlaps: {
		Severity: Warning, Title: "the subnet overlaps a route of the host", Cuts: true,
		Follows: "in the overlap, either the containers or the route's destinations are unreachable",
		Do:      "create the network again with another --subnet",
	},
	SubnetFiltered: {
		Severity: Warning, Title: "strict rp_filter drops packets from the host's own subnet", Cuts: true,
		Follows: "the host answers no ARP requests there, so clients cannot reach published ports",
		Do:      "sysctl -w net.ipv4.conf.all.rp_filter=2, also in /etc/sysctl.d; or allow LAN access in the VPN",
	},
	ARPIgnored: {
		Severity: Note, Title: "the plugin answers ARP requests that the kernel ignores",
		Follows: "IPv4 between these containers and the host works only while the plugin runs",
		Do:      "if the host allows it: sysctl -w net.ipv4.conf.all.arp_ignore=1, also in /etc/sysctl.d",
	},
	SubnetElsewhere: {
		Severity: Note, Title: "this host has no address in the subnet of a LAN network",
		Follows: "unless the LAN has that subnet too, the containers reach nobody there",
		Do:      "if the subnet is mistyped, create the network again with the right --subnet and --gateway",
	},
	ParentWireless: {
		Severity: Error, Title: "the parent of a macvlan network is a wireless interface", Cuts: true,
		Follows: "access points accept frames from the host's own MAC address only: containers have no traffic",
		Do:      "create the network again with -o mode=ipvlan, or on a wired parent",
	},
	ParentFiltered: {
		Severity: Warning, Title: "this virtual machine's switch may drop frames of a macvlan network", Cuts: true,
		Follows: "it accepts the machine's own MAC address only, unless it is told otherwise: containers have no traffic",
		Do:      "allow other MAC addresses in its settings, or use -o mode=ipvlan",
	},
	MACFiltered: {
		Severity: Error, Title: "a switch or hypervisor drops the frames of containers", Cuts: true,
		Follows: "containers reach neither the LAN nor the internet, because of a MAC filter, port security or ARP inspection",
		Do:      "allow the containers' addresses in the hypervisor or at the switch port, or use -o mode=ipvlan",
	},
	DHCPUnavailable: {
		Severity: Error, Title: "no DHCP server answers",
		Follows: "containers of networks with dhcp= get no address, and running ones lose theirs when their lease ends",
		Do:      "check that the LAN's DHCP server is running and has addresses left, and that no firewall or switch blocks it; weft cannot hear one on this host",
	},
	DHCPOtherSubnet: {
		Severity: Error, Title: "only a DHCP server of another subnet answers",
		Follows: "containers get no new lease; if that server is not the LAN's new router, keep the network and check the right one",
		Do:      "create the network again with the new --subnet",
	},
	DHCPSeveral: {
		Severity: Warning, Title: "several DHCP servers answer on one LAN",
		Follows: "containers get address and router from the one that answers first",
		Do:      "switch off all but one, unless they share their leases",
	},
	PortClosed: {
		Severity: Warning, Title: "a host is unreachable: it does not answer at the port for messages between hosts",
		Follows: "the hosts do not learn of each other's containers; known containers stay reachable for a limited time, if the tunnel works",
		Do:      "start the plugin there, or open its port, TCP and UDP, on both hosts; if it will not return: `weft cluster forget HOST`",
	},
	ParentUnplugged: {
		Severity: Error, Title: "the parent has no carrier", Cuts: true,
		Follows: "the network's containers reach only each other",
		Do:      "look at the cable, the switch, or the virtual machine's adapter",
	},
	PathNarrow: {
		Severity: Error, Title: "full-size packets do not reach another host", Cuts: true,
		Follows: "connections between containers on the two hosts may hang for a minute, until weft has measured the path",
		Do:      "wait two minutes and check again; then raise the MTU on the path, or create the network again on all hosts with a lower -o mtu=",
	},
	SpareKeys: {
		Severity: Warning, Title: "this host accepts more than one password of the cluster",
		Follows: "whoever has an old password or token can still join",
		Do:      "finish `weft secret use` on all hosts, then run `weft secret prune` on each",
	},
	ClockFree: {
		Severity: Note, Title: "this host's clock is not synchronized",
		Follows: "hosts whose clocks differ by more than an hour ignore each other",
		Do:      "timedatectl set-ntp true",
	},
	SpaceLow: {
		Severity: Warning, Title: "the disk with weft's records is nearly full",
		Follows: "on a full disk, no network or container with a weft network can be created",
		Do:      "free some space: docker system df",
	},
	FilesLow: {
		Severity: Warning, Title: "the plugin has used most of the files that it may open",
		Follows: "soon no more ports can be published",
		Do:      "publish fewer ports, or raise LimitNOFILE= of Docker and containerd",
	},
	LeftBehind: {
		Severity: Error, Title: "weft has left something on this host",
		Follows: "subnets and names stay in use",
		Do:      "weft uninstall",
	},
	Unchecked: {
		Severity: Warning, Title: "not everything could be checked",
		Follows: "something may be wrong that is not listed here",
		Do:      "remove the cause that the message names, and run weft doctor again",
	},
}
