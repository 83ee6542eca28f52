package health

import "github.com/weftnet/weft/internal/remedy"

// These findings are about containers, and the options of their networks.
const (
	PortLost              Code = "port-lost"
	PortBlocked           Code = "port-withheld"
	PortWaiting           Code = "port-waiting"
	EndpointLost          Code = "endpoint-lost"
	SenderUnchecked       Code = "sender-unchecked"
	SenderRefused         Code = "sender-refused"
	MisreadOption         Code = "misread-option"
	IPAMOptionsIgnored    Code = "ipam-options-ignored"
	AllowUnmatched        Code = "allow-unmatched"
	DenyUnmatched         Code = "deny-unmatched"
	EgressGatewayMissing  Code = "way-out-missing"
	GroupMissing          Code = "group-missing"
	PolicyLost            Code = "policy-lost"
	PolicyTemporary       Code = "policy-temporary"
	EgressGatewayBypassed Code = "way-out-bypassed"
	DNSStillOpen          Code = "dns-still-open"
	DNSPastPolicy         Code = "dns-past-policy"
	ClientsMasqueraded    Code = "clients-masqueraded"
	DefaultRouteClosed    Code = "default-route-closed"
	DenyMissesContainer   Code = "deny-misses-container"
	FlowLimitReached      Code = "flow-limit-reached"
	PortPastPolicy        Code = "port-past-policy"
	DefaultRouteMissing   Code = "default-route-missing"
	DNSWithheld           Code = "dns-withheld"
	DNSRouteUnneeded      Code = "dns-route-unneeded"
	PoolFull              Code = "pool-full"
	EngineEgress          Code = "engine-egress"
	PolicyBypassed        Code = "policy-bypassed"
	AddressStranded       Code = "address-stranded"
	LoopbackPortClosed    Code = "loopback-port-closed"
	LoopbackPortOpen      Code = "loopback-port-open"
	ContainerCutOff       Code = "container-cut-off"
	ResolverMissing       Code = "resolver-missing"
	HostResolverMissing   Code = "host-resolver-missing"
	ContainerDetached     Code = "container-detached"
	ProjectFellBack       Code = "project-fell-back"
	ProjectNamesLost      Code = "project-names-lost"
	MoveUnfinished        Code = "move-unfinished"
	PortsUnknown          Code = "ports-unknown"
	AddressUnpinned       Code = "address-unpinned"
	AddressDisplaced      Code = "address-displaced"
	ContainerRenamed      Code = "container-renamed"
	StartFailed           Code = "start-failed"
	ARPUnannounced        Code = "arp-unannounced"
)

func containerKinds() map[Code]Kind {
	return map[Code]Kind{
		PortLost: {
			Severity: Warning, Title: "a disconnect has closed published ports",
			Follows: "nobody reaches them until the container restarts",
			Do:      "to open them to every client that its remaining networks admit: docker restart CONTAINER",
		},
		PortBlocked: {
			Severity: Warning, Title: "a port of `weft publish` stays closed",
			Follows: "nobody reaches it on this network, where it might admit clients that you did not choose",
			Do:      "to forget it: weft unpublish CONTAINER PORT; to open it to every client that this network admits: weft publish CONTAINER PORT",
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
			Do: "unless one of them routes or has further addresses: weft network antispoof NETWORK on; " +
				"to go on allowing forged addresses: weft network antispoof NETWORK off",
		},
		SenderRefused: {
			Severity: Note, Title: "a container uses a forged source address",
			Follows: "weft drops these frames",
			Do: "if the container may do that, connect it with endpoint option allowed_addresses=; or with antispoof=false, " +
				"which lets it forge any address; but never a network's egress gateway: docs/policy.md, Spoofing",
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
		AllowUnmatched: {
			Severity: Note, Title: "an allow rule names a group that no container has",
			Follows: "the rule allows nothing for that group",
			Do:      "unless its containers are merely stopped, correct the group's name, or give containers the endpoint option group=",
		},
		DenyUnmatched: {
			Severity: Warning, Title: "a deny rule names a group that no container has",
			Follows: "the rule denies nothing for that group",
			Do:      "for everybody write any, for public addresses internet, for a machine its address; or give containers the endpoint option group=",
		},
		EgressGatewayMissing: {
			Severity: Warning, Title: "a network's egress gateway is missing", Cuts: true,
			Follows: "through this network, its containers reach only each other; published ports and other networks still work",
			Do:      "start that container",
		},
		GroupMissing: {
			Severity: Warning, Title: "a container has returned without its option group",
			Follows: "the deny rules of its former groups still apply to it, and their allow rules do not",
			Do:      "create it again with the endpoint option group=NAME; to leave the groups and their deny rules, name another, such as group=none",
		},
		PolicyLost: {
			Severity: Warning, Title: "a network was removed with a policy of `weft policy set` that its options did not name",
			Follows: "if the network comes back without that policy, its containers do not start",
			Do:      "weft policy forget NETWORK",
		},
		PolicyTemporary: {
			Severity: Note, Title: "a policy is not in its network's options",
			Follows: "the network does not get the policy back if it is removed and created again",
			Do:      "write the policy into the network's options",
		},
		EgressGatewayBypassed: {
			Severity: Error, Title: "a container can bypass its egress gateway", From: []Code{EgressGatewayMissing},
			Follows: "its packets or its DNS queries may leave past the tunnel",
			Do:      "disconnect it from the other network, or make that a bridge network of weft's, and give the container --dns",
		},
		DNSStillOpen: {
			Severity: Warning, Title: "a container started before its policy closed its DNS queries",
			Follows: "Docker still forwards its DNS queries, which can carry data out",
			Do:      "docker restart CONTAINER",
		},
		DefaultRouteMissing: {
			Severity: Warning, Title: "a container started without the default route that it needs now",
			Follows: "it reaches nothing outside through that network, and answers no outside client there",
			Do:      "docker restart CONTAINER",
		},
		DNSPastPolicy: {
			Severity: Error, Title: "a container's DNS queries leave although its policy closes them",
			Follows: "it has a default route to answer outside clients, so Docker resolves its names from the host, which can carry data out",
			Do:      "create it again with --dns 127.0.0.1",
		},
		ClientsMasqueraded: {
			Severity: Error, Title: "a container that started under 1.4.0 sees all clients at the gateway's address",
			Follows: "its own allow lists take clients from the internet for private ones; after the restart, its DNS queries leave unless it has --dns",
			Do:      "docker restart CONTAINER",
		},
		DefaultRouteClosed: {
			Severity: Warning, Title: "a container's default route is on a network whose policy lets it reach nothing outside",
			Follows: "it does not reach the outside through its other network either",
			Do:      "create that network with --internal",
		},
		DenyMissesContainer: {
			Severity: Error, Title: "a deny rule has a container's name as a group that the container is not in",
			Follows: "the rule does not restrict that container",
			Do:      "create it again with the endpoint option group=NAME, or with group=none if the rule means other containers",
		},
		FlowLimitReached: {
			Severity: Warning, Title: "a container starts more flows than a policy records for it",
			Follows: "some of its allowed requests get no reply; the count ends a day after the last one",
			Do:      "let it reuse its sockets, or spread its requests over several containers; docs/policy.md has the limits",
		},
		PortPastPolicy: {
			Severity: Error, Title: "a port that a policy restricts is published on a network where weft cannot apply it",
			Follows: "clients that the policy refuses reach the port",
			Do:      "make the other network one of weft's with egress=driver, or disconnect the container from it",
		},
		DNSWithheld: {
			Severity: Warning, Title: "this Docker forwards no DNS queries of containers without a default route",
			Follows: "with egress_allow or an egress gateway, they find no outside names",
			Do:      remedy.DNSDefaultRoute("") + "; once that is set: docker restart CONTAINER",
		},
		DNSRouteUnneeded: {
			Severity: Note, Title: "this Docker does not need the setting DNS_DEFAULT_ROUTE",
			Follows: "containers with --dns get a default route, which can replace the one of a second network",
			Do: "type weft set DNS_DEFAULT_ROUTE=false; the plugin restarts, which ends open connections to names of egress_allow; " +
				"each container loses the route at its next start",
		},
		PoolFull: {
			Severity: Warning, Title: "a pool is nearly full",
			Follows: "new containers may get no address",
			Do:      "create another network for new containers",
		},
		EngineEgress: {
			Severity: Note, Title: "a tenant's traffic with the outside bypasses policies and rates",
			Follows: "they apply between its containers, but not to published ports or on the way out through docker_gwbridge",
			Do:      "create the network with --internal and without the option egress, and give containers that need the outside a second network without a tenant",
		},
		PolicyBypassed: {
			Severity: Error, Title: "traffic with the outside bypasses a policy that limits it",
			Follows: "the policy does not apply to published ports, or to traffic with the host, the LAN and the internet; " +
				"after the remedy, its limits apply there too, so first allow what must pass",
			Do: "docker restart CONTAINER",
		},
		AddressStranded: {
			Severity: Note, Title: "an address is assigned, but no endpoint has it",
			Follows: "the address is not assigned to others until the pool is full",
			Do:      "weft address release --stranded",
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
		ContainerCutOff: {
			Severity: Error, Title: "a container runs without a working interface", Cuts: true, From: []Code{NetworkCut, AddressLost},
			Follows: "it has no traffic on that network; Linux deletes a LAN container's interface with its parent",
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
			Do:      "tell the program the port",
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
		ContainerRenamed: {
			Severity: Warning, Title: "a container was renamed",
			Follows: "at its next start, it may get another IP and MAC address, and lacks its ports of weft publish",
			Do:      "weft address rename OLD NEW",
		},
		StartFailed: {
			Severity: Warning, Title: "a container with a restart policy is down",
			Follows: "it stays down after the cause is gone, because Docker does not try again",
			Do:      "docker start CONTAINER",
		},
		ARPUnannounced: {
			Severity: Warning, Title: "Docker's own driver does not announce addresses from weft's IPAM",
			Follows: "a container restarts with a new MAC address, and its neighbors cannot reach it until their ARP entries expire",
			Do:      "create the network again with -d weft:latest, or give each container a --mac-address",
		},
	}
}
