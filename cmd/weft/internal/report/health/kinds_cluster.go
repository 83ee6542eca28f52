package health

import "github.com/weftnet/weft/internal/cluster"

// These findings are about clusters, swarms and address servers.
const (
	RoutedPolicy       Code = "routed-policy"
	ServerFailing      Code = "server-trouble"
	AddressOrphan      Code = "address-orphan"
	HostUnreachable    Code = "host-unreachable"
	HostRefused        Code = "host-refused"
	HostForgotten      Code = "host-forgotten"
	HostIDDuplicate    Code = "host-id-duplicate"
	EtcdUnavailable    Code = "etcd-unavailable"
	EtcdFull           Code = "etcd-full"
	ClusterConflict    Code = "cluster-conflict"
	PoliciesDiffer     Code = "policies-differ"
	PolicyOverridden   Code = "policy-overridden"
	HostIndirect       Code = "host-indirect"
	HostRelayed        Code = "host-relayed"
	HostAlone          Code = "host-alone"
	AccidentalAnycast  Code = "accidental-anycast"
	AddressLost        Code = "address-lost"
	ServiceUnserved    Code = "service-unserved"
	NetworkRefused     Code = "network-refused"
	NetworkUnallocated Code = "network-unallocated"
	TasksUnallocated   Code = "tasks-unallocated"
	TasksRefused       Code = "tasks-refused"
	TasksUnserved      Code = "tasks-unserved"
	SocketMissing      Code = "socket-missing"
	PortClosed         Code = "port-closed"
	PathNarrow         Code = "path-narrow"
	SpareKeys          Code = "spare-keys"
	PasswordMissing    Code = "password-missing"
	KeyExposed         Code = "key-exposed"
	ClockFree          Code = "clock-free"
)

// retryAllocation makes a swarm's leader repeat its failed allocations, as it does whenever something is released.
const retryAllocation = "docker network create -d overlay weft-retry && docker network rm weft-retry"

// connectHosts is the advice that makes a cluster of hosts.
const connectHosts = "connect the hosts; on another one: weft cluster token; here: weft cluster join TOKEN"

// UseDNSRR is the beginning of the command with which a service needs no address, and DNSRRCaution follows it.
const (
	UseDNSRR     = "docker service update --endpoint-mode dnsrr "
	DNSRRCaution = " (on a manager; it restarts the tasks, and excludes ingress ports)"
)

// GrantSocket leads to the command that gives a plugin Docker's socket.
const GrantSocket = "give the plugin Docker's socket, although whoever controls the plugin then controls the host: "

const grantSwarmSocket = GrantSocket + "weft set engine.source=/var/run/docker.sock --plugin weft-swarm"

func clusterKinds() map[Code]Kind {
	return map[Code]Kind{
		RoutedPolicy: {
			Severity: Note, Title: "in mode routed without a cluster, groups apply on one host only",
			Follows: "the policy treats containers of other hosts as outside addresses",
			Do:      "name addresses or subnets in the rules, or " + connectHosts,
		},
		ServerFailing: {
			Severity: Warning, Title: "an address server fails or refuses",
			Follows: "new containers get spare addresses or none, their ports may lack labels, and removed networks keep their addresses",
			Do:      "check that the server runs, and read its log",
			From:    []Code{StateFileMissing},
		},
		AddressOrphan: {
			Severity: Warning, Title: "an address server and this host disagree about an address",
			Follows: "nobody can use the address, or another host may get it too",
			Do:      "stop the container that has it, if any; then free all addresses that no container has: weft address release --stranded",
		},
		HostUnreachable: {
			Severity: Warning, Title: "a host of the cluster is unreachable", Cuts: true, From: []Code{EtcdUnavailable, HostRefused, PortClosed},
			Follows: "its containers cannot be reached from this host",
			Do: "start that host, its plugin, and any VPN between the hosts; " +
				"or open the port for messages between hosts, 7947 by default and 7948 in a swarm, TCP and UDP, on both hosts",
		},
		HostRefused: {
			Severity: Warning, Title: "a host has not fully joined the cluster", Cuts: true, From: []Code{PortClosed},
			Follows: "containers of that host and of this one may not reach each other",
			Do:      "look at `weft logs` on both hosts",
		},
		HostForgotten: {
			Severity: Error, Title: "other hosts have forgotten this host", Cuts: true,
			Follows: "they ignore its containers on overlay networks; on a LAN, a service that has moved may run twice",
			Do:      cluster.ForgottenRemedy,
		},
		HostIDDuplicate: {
			Severity: Error, Title: "two hosts have one ID", Cuts: true,
			Follows: "the two hosts undo each other's changes",
			Do:      cluster.DuplicateRemedy,
		},
		EtcdUnavailable: {
			Severity: Error, Title: "this host cannot tell which other hosts are reachable",
			Follows: "existing traffic continues; changes on other hosts are not seen",
			Do:      "check that etcd is running and reachable",
		},
		EtcdFull: {
			Severity: Error, Title: "etcd is full, and refuses writes",
			Follows: "existing traffic continues; hosts do not learn of new containers, and spaces in etcd assign no addresses",
			Do: "on a server of etcd, with your options for etcdctl, delete the old revisions, also those of other programs: " +
				"`etcdctl compact REVISION --physical --command-timeout=10m`, `etcdctl defrag --cluster --command-timeout=10m`, " +
				"`etcdctl alarm disarm`; then give etcd the option --auto-compaction-retention=1h",
		},
		ClusterConflict: {
			Severity: Warning, Title: "hosts disagree about a network", Cuts: true,
			Follows: "some containers are reached at the wrong host, or not at all",
			Do:      "create the network with the same options on all hosts",
		},
		PoliciesDiffer: {
			Severity: Warning, Title: "hosts apply different policies to a network",
			Follows: "each host protects its own containers by its own policy, and connections that only one of the two allows fail between them",
			Do:      "weft policy set NETWORK FILE",
		},
		PolicyOverridden: {
			Severity: Warning, Title: "a policy of `weft policy set` overrides that of a Compose file",
			Follows: "the file's rules have no effect, and `docker compose up` stops after a `down`",
			Do:      "weft policy init",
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
			Do:      connectHosts + "; see docs/clusters.md",
		},
		AccidentalAnycast: {
			Severity: Warning, Title: "other hosts of a routed network may assign the same addresses",
			Follows: "routers then spread the connections to one address over unrelated containers",
			Do:      "create the network again with another --ip-range on each host, or with --ipam-opt space=NAME or --ipam-opt server=URL",
		},
		AddressLost: {
			Severity: Error, Title: "a container's address belongs to another host",
			Follows: "this happens after a forced takeover, or with a disk from a backup; " +
				"weft cuts the container off, except on another driver's network, where two containers may have the address",
			Do: "docker restart CONTAINER",
		},
		ServiceUnserved: {
			Severity: Error, Title: "nobody serves a service's address", Cuts: true, From: []Code{PluginDown},
			Follows: "connections to the service's name time out",
			Do:      UseDNSRR + "SERVICE" + DNSRRCaution + "; or, on each node, " + grantSwarmSocket,
		},
		NetworkRefused: {
			Severity: Error, Title: "weft has refused a network of the swarm",
			Follows: "Docker lists it without a driver, and its tasks stay New",
			Do:      "correct that, remove the network, and create it again",
		},
		NetworkUnallocated: {
			Severity: Warning, Title: "the swarm's leader has not set up a network",
			Follows: "Docker lists it without a driver, and its tasks stay New",
			Do:      "see `weft doctor` and Docker's log on the leader; if only its plugin was stopped: " + retryAllocation,
		},
		TasksUnallocated: {
			Severity: Error, Title: "tasks wait for an address from the swarm's leader",
			Follows: "they stay New; the leader's plugin was stopped or the subnet is full, and Docker seldom tries again",
			Do:      "once the leader's plugin runs: " + retryAllocation,
		},
		TasksRefused: {
			Severity: Warning, Title: "a service's tasks fail",
			Follows: "the service has fewer tasks than it should",
			Do:      "fix the cause in the error; to see the node: docker service ps --no-trunc SERVICE",
		},
		TasksUnserved: {
			Severity: Error, Title: "a service's address does not lead to this node's tasks", Cuts: true,
			Follows: "they get no connections to the service's name",
			Do:      UseDNSRR + "SERVICE" + DNSRRCaution + "; or " + grantSwarmSocket,
		},
		SocketMissing: {
			Severity: Note, Title: "the plugin lacks Docker's socket",
			Follows: "services need --endpoint-mode dnsrr, or their tasks on this node get no connections to their name",
			Do:      "create services with --endpoint-mode dnsrr; or " + grantSwarmSocket,
		},
		PortClosed: {
			Severity: Warning, Title: "a host is unreachable: it does not answer at the port for messages between hosts",
			Follows: "the hosts do not learn of each other's containers; known containers stay reachable for a limited time, if the tunnel works",
			Do:      "start the plugin there, or open its port, TCP and UDP, on both hosts; if it will not return: `weft cluster forget HOST`",
		},
		PathNarrow: {
			Severity: Error, Title: "full-size packets do not reach another host", Cuts: true,
			Follows: "connections between containers on the two hosts may hang for a minute, until weft has measured the path",
			Do:      "wait two minutes and check again; then raise the MTU on the path, or create the network again on all hosts with a lower -o mtu=",
		},
		SpareKeys: {
			Severity: Warning, Title: "this host accepts more than one password of the cluster",
			Follows: "whoever has an old password or token can still join",
			Do:      "once all hosts send with the new password (docs/clusters.md), revoke all other passwords and tokens on each: weft secret prune",
		},
		PasswordMissing: {
			Severity: Error, Title: "the cluster has no password",
			Follows: "any machine that reaches this host can join, and reach the containers of its overlay networks",
			Do:      "choose one password, and within ten minutes run this on all hosts: weft set SECRET=-",
		},
		KeyExposed: {
			Severity: Error, Title: "the options of the swarm's networks show the cluster's key",
			Follows: "whoever may inspect a network, as through a read-only socket proxy, can join, and read and send in encrypted networks",
			Do:      "once no node runs 1.3.0 or earlier, choose a new password, and within ten minutes run this on all nodes: weft set SECRET=-",
		},
		ClockFree: {
			Severity: Note, Title: "this host's clock is not synchronized",
			Follows: "hosts whose clocks differ by more than an hour ignore each other",
			Do:      "timedatectl set-ntp true",
		},
	}
}
