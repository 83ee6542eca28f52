//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

var explainRemedies = []remedySite{{name: "explain", start: readmeSite, cases: slices.Concat(joinCases, wayOutCases, hostAccessCases, brokenPathCases)}}

// readmeSite is a host as the README expects it. The LAN's client is its router and DHCP server, and serves port 7000.
func readmeSite(t *testing.T) site {
	t.Helper()
	s := oneHostSite(t)
	e := s.hosts[0]
	if _, err := newSiteUser(t, s).tries("docker compose version"); err != nil {
		(&pageReader{t: t, one: e}).installsCompose()
	}
	s.dhcp = e.LAN.DHCPHost(t)
	e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	e.LAN.Client.Net(t, "ip", "addr", "add", privateServer, "dev", "lo")
	e.LAN.Client.Serve(t, "tcp:7000", "tcp:7001")
	siteDNS(t, e, "--host-record=lan.site.test,"+harness.Client4)
	for _, image := range []string{"nginx", "redis"} {
		e.Must(t, "tag", harness.Image, image)
	}
	return s
}

const (
	privateServer = "192.168.77.50" // a second address of the LAN's client
	lanServer     = harness.Client4 + ":7000"
	createNetwork = "docker network create"
	ownNetwork    = "a network of their own"
)

// joinCases are about two containers that weft keeps apart.
var joinCases = []remedyCase{
	{
		cause: "no-common-network", when: "in the README", question: "cache pihole:80", inTestAll: true,
		setUp: startReadmeProject, leaves: unpinnedOnOlderEngines,
		says: []string{ownNetwork, "at all ports", "Compose file"}, types: []string{createNetwork},
		check: inOrder(staysClosed("cache", lanServer), lanNoticesCacheOnLAN),
	},
	{
		cause: "no-common-network", when: "to a service", question: "pihole cache:80",
		setUp: startReadmeProject, leaves: unpinnedOnOlderEngines,
		says: []string{"--alias cache"}, types: []string{createNetwork},
		check: staysClosed("cache", lanServer),
	},
	{
		cause: "no-common-network", when: "with Docker's driver", question: "web db:80",
		setUp: shell("docker network create front; docker network create back; start web --network front; start db --network back"),
		types: []string{createNetwork},
	},
	{
		cause: "name-unknown", when: "on the default bridge", question: "web db:80",
		setUp: shell("start web; start db"),
		types: []string{createNetwork},
	},
	{
		cause: "networks-apart", question: "web 10.62.0.9:80", asksThen: "web db:80",
		setUp: shell("network front; network back --subnet 10.62.0.0/24; start web --network front; start db --network back --ip 10.62.0.9"),
		says:  []string{ownNetwork, "then use the name db", "opens it to the LAN"}, types: []string{createNetwork},
	},
	{
		cause: "egress-refused", when: "to a container", question: "agent 10.62.0.9:80", asksThen: "agent db:80",
		setUp: shell(`network cage -o egress_allow=a.test; network back --subnet 10.62.0.0/24
			start agent --network cage; start db --network back --ip 10.62.0.9`),
		types: []string{createNetwork},
		check: func(u *siteUser) {
			if addresses := u.runs("ip -br addr show wfb$(docker network ls -qf name=agent-to-db)"); strings.Contains(addresses, ".") {
				u.t.Errorf("the sandbox can reach the host on the new network: %s", addresses)
			}
		},
	},
	{
		cause: "containers-apart", question: "web db:80", asksThen: "web db.web-to-db:80",
		setUp: startContainersApart,
		says:  []string{"then use the name db.web-to-db"}, types: []string{createNetwork},
	},
	{
		cause: "containers-apart", when: "for all", question: "web db:80",
		setUp: startContainersApart,
		says:  []string{ownNetwork, "all containers of network apart"}, types: []string{"weft network update apart"},
	},
	{
		cause: "address-missing", when: "with the network none", question: "web db:80",
		setUp: shell("network shop; start web --network none; start db --network shop"),
		says:  []string{"on a LAN network all devices"}, types: []string{"docker network disconnect"}, fills: []string{"NETWORK", "shop"},
	},
	{
		cause: "name-unknown", when: "of a service", question: "app cache:80",
		setUp: startReadmeProject, leaves: unpinnedOnOlderEngines,
		fault: shell("docker network disconnect shop_back shop-cache-1; docker network connect shop_back shop-cache-1"),
		says:  []string{"use the name shop-cache-1", "except those in volumes"}, types: []string{"cd "},
	},
}

var startContainersApart = shell("network apart -o com.docker.network.bridge.enable_icc=false; start web --network apart; start db --network apart")

// startReadmeProject starts the README's Compose project, and a Pi-hole on the LAN.
func startReadmeProject(u *siteUser) {
	_, file, _ := strings.Cut(harness.CodeBlock(u.t, "../README.md", "networks: [lan, back]"), "\n")
	u.project().write(u.t, "compose.yaml", file)
	u.runs("weft network create lan --lan; start pihole --network lan; docker compose up -d")
}

// lanNoticesCacheOnLAN shows that the check of all cases can fail.
func lanNoticesCacheOnLAN(u *siteUser) {
	before := u.reachedFromLAN()
	u.runs("docker network connect lan shop-cache-1")
	if opened := u.newlyReachedFromLAN(before); !slices.Equal(opened, []string{"shop-cache-1"}) {
		u.t.Errorf("with the cache on the LAN, the LAN's client newly reaches %q", opened)
	}
}

// staysClosed returns a step that checks that weft explain finds a path closed.
func staysClosed(from, to string) step {
	return func(u *siteUser) {
		var answer struct{ Reachable bool }
		if err := u.asks("weft explain "+from+" "+to, &answer); err != nil || answer.Reachable {
			u.t.Errorf("%s to %s: reachable %t, %v", from, to, answer.Reachable, err)
		}
	}
}

// wayOutCases are about a container whose network limits where it connects.
var wayOutCases = []remedyCase{
	{
		cause: "internal-network", question: "db " + lanServer,
		setUp: shell("network back --internal; start db --network back"),
		says:  []string{"only that port", "the internet, the LAN and this host"}, types: []string{createNetwork},
		check: inOrder(staysClosed("db", harness.Client4+":7001"), staysClosed("db", privateServer+":7000")),
	},
	{
		cause: "internal-network", when: "with a published port", question: "db " + privateServer + ":7000",
		setUp: shell("network back --internal; start db --network back -p 8080:80"),
		says:  []string{"only that port, and to open its ports of -p"}, types: []string{createNetwork},
		opensToLAN: []string{"port 8080"},
	},
	{
		cause: "internal-network", when: "to a site", question: "db lan.site.test:7000",
		setUp: shell("network back --internal; start db --network back"),
		says:  []string{"only that site", "the internet, the LAN and this host"}, types: []string{createNetwork},
	},
	{
		cause: "egress-refused", question: "agent " + lanServer,
		setUp: shell("network cage -o 'egress_allow=*.site.test'; start agent --network cage"),
		says:  []string{"all containers of network cage", "*.site.test,"}, types: []string{"weft network update cage"},
		check: staysClosed("agent", harness.Client4+":7001"),
	},
	{
		cause: "egress-refused", when: "to a private address", question: "agent " + privateServer + ":7000",
		setUp: shell("network cage -o egress_allow=a.test; start agent --network cage"),
		types: []string{"weft network update cage"},
		check: staysClosed("agent", privateServer+":7001"),
	},
	{
		cause: "address-missing", when: "for IPv6", question: "web '[" + harness.Client6 + "]:7000'",
		setUp: shell("network shop; start web --network shop"),
		says:  []string{"use an IPv4 address", "all containers of network shop"}, types: []string{"weft network update shop --ipv6"},
	},
}

const (
	startOnLAN          = "; start web --network lan --ip " + sharedLANFixed
	lanWithoutAccess    = "network lan -o mode=macvlan " + sharedLANFlags
	opensHostAccessText = "all containers of network lan reach this host"
)

// hostAccessCases are about a LAN network without host access.
var hostAccessCases = []remedyCase{
	{
		cause: "no-host-access", when: "for one port", question: "host web:80",
		asksThen: "host " + portOnLoopback,
		setUp:    shell(lanWithoutAccess + startOnLAN),
		types:    []string{"weft publish web"},
		undo:     shell("weft unpublish web " + portOnLoopback),
	},
	{
		cause: "no-host-access", question: "host web:80",
		setUp: shell(lanWithoutAccess + startOnLAN + "; network back; start db --network back"),
		says:  []string{"only that port", opensHostAccessText}, types: []string{"weft network update lan"},
	},
	{
		cause: "no-host-access", when: "in mode private", question: "host web:80",
		setUp: shell(lanWithoutAccess + " -o macvlan_mode=private" + startOnLAN),
		says:  []string{opensHostAccessText, "each other"}, types: []string{"weft network update lan"},
	},
	{
		cause: "no-host-access", when: "with Docker's macvlan", question: "host web:80",
		setUp: shell("docker network create -d macvlan lan " + sharedLANFlags + startOnLAN),
		says:  []string{opensHostAccessText}, types: []string{"weft migrate --network lan"},
	},
	{
		cause: "no-host-access", when: "from a bridge", question: "db " + sharedLANFixed + ":80", asksThen: "db web:80",
		setUp: shell(lanWithoutAccess + startOnLAN + "; network back; start db --network back"),
		says:  []string{ownNetwork, opensHostAccessText}, types: []string{createNetwork},
	},
}

// portOnLoopback finds the address and port that weft has chosen on 127.0.0.1, in a script.
const portOnLoopback = `$(weft status endpoints | grep -o '127\.0\.0\.1:[0-9]*')`

var startWebAndDB = shell("network shop; start web --network shop; start db --network shop")

// inWeb returns a step that runs a command in the network namespace of the container web.
func inWeb(command string) step {
	return shell("nsenter -n -t $(docker inspect -f '{{.State.Pid}}' web) " + command)
}

// brokenPathCases are about a path that has worked, or that a firewall closes.
var brokenPathCases = []remedyCase{
	{cause: "not-running", question: "web db:80", setUp: startWebAndDB, fault: shell("docker stop db"), types: []string{"docker start db"}},
	{cause: "not-running", when: "paused", question: "web db:80", setUp: startWebAndDB, fault: shell("docker pause db"), types: []string{"docker unpause db"}},
	{cause: "link-down", question: "web db:80", setUp: startWebAndDB, fault: inWeb("ip link set eth0 down"), types: []string{"docker restart web"}},
	{cause: "address-missing", question: "db web:80", setUp: startWebAndDB, fault: inWeb("ip addr flush eth0"), types: []string{"docker restart web"}},
	{cause: "no-route", question: "web " + lanServer, setUp: startWebAndDB, fault: inWeb("ip route del default"), types: []string{"docker restart web"}},
	{
		cause: "no-way-back", question: "db web:80",
		setUp: shell("network shop --subnet 10.62.0.0/24; start web --network shop; start db --network shop --ip 10.62.0.9"),
		fault: inWeb("ip route add unreachable 10.62.0.9"),
		types: []string{"docker restart web"},
	},
	{
		cause: "other-way-back", question: "db web:80",
		setUp: shell(`network shop --subnet 10.62.0.0/24; network other --subnet 10.63.0.0/24 --gateway 10.63.0.1
			start web --network shop; start db --network shop --ip 10.62.0.9; docker network connect other web`),
		fault: inWeb("ip route add 10.62.0.9 via 10.63.0.1"),
		says:  []string{"contact it at 10.63.0.", "cut it off from network other"}, types: []string{"docker network disconnect other web"},
	},
	{
		cause: "large-packets-lost", question: "web " + harness.Client4,
		setUp: shell("network shop; start web --network shop"),
		fault: shell(`nft 'add table inet own; add chain inet own forward { type filter hook forward priority 0; }
			add rule inet own forward meta length > 1400 drop'`),
		types: []string{"weft network update shop -o mtu=1400"},
		undo:  shell("nft delete table inet own"),
	},
	{
		cause: "host-route", question: "web " + lanServer,
		setUp: shell("docker network create --subnet 10.62.0.0/24 shop; start web --network shop --ip 10.62.0.9"),
		fault: shell("ip route add default via " + harness.Client4 + " table 52; ip rule add to 10.62.0.0/24 lookup 52 priority 5270"),
		types: []string{"ip rule add"},
		undo:  shell("ip rule del priority 5270; ip route flush table 52; ip rule del to 10.62.0.9"),
	},
	{
		cause: "source-check", question: "web " + privateServer + ":7000",
		setUp: shell("network shop; start web --network shop"),
		fault: replyOnSecondCard,
		says:  []string{"fix the route", "every source address"}, types: []string{"sysctl"},
		undo: shell("ip link del alt.5"),
	},
	{
		cause: "network-cut", question: "web " + lanServer,
		setUp: shell(lanWithoutAccess + startOnLAN),
		fault: shell("ip link set lan0 down"),
		types: []string{"ip link set lan0 up"}, opensToLAN: []string{"web"},
		undo: shell("ip link set lan0 up; ip route replace default via " + harness.Client4 + "; ip addr replace " + harness.Host6 + "/64 dev lan0 nodad"),
	},
	{
		cause: "filtered", when: "by the host's firewall", question: harness.Client4 + " " + harness.Host4 + ":8080 2>/dev/null",
		setUp: shell("network shop -o host_firewall=true; start web --network shop -p 8080:80; start admin --network shop -p 8081:80"),
		fault: func(u *siteUser) {
			u.runs("iptables -P FORWARD DROP")
			keepDialing(u.t, u.e.LAN.Client, harness.Host4+":8080")
		},
		says: []string{" -d ", "of all containers of the network"}, types: []string{"iptables -A FORWARD"}, opensToLAN: []string{"port 8080"},
		undo: shell("iptables -S FORWARD | sed -n '/--dport 80 /s/^-A/-D/p' | xargs -r iptables"),
	},
}

// replyOnSecondCard makes the LAN's client reply through a second card of the host, which has strict rp_filter. The
// card's name has a dot, as that of a VLAN does.
func replyOnSecondCard(u *siteUser) {
	const mac = "02:00:00:00:00:05"
	client := u.e.LAN.Client
	u.e.Net(u.t, "ip", "link", "add", "alt.5", "address", mac, "up", "type", "veth", "peer", "name", "alt0", "netns", client.PID())
	u.runs("ip addr add 203.0.113.1/24 dev alt.5; sysctl -w net.ipv4.conf.alt/5.rp_filter=1")
	client.Net(u.t, "sh", "-ec", `ip link set alt0 up; ip addr add 203.0.113.2/24 dev alt0
		ip neigh add 203.0.113.1 lladdr $0 dev alt0; ip route add $1 via 203.0.113.1`, mac, harness.Host4)
}
