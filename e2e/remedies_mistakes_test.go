//go:build e2e

package e2e

import (
	"slices"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// mistakeRemedies are about the mistakes of a new user.
var mistakeRemedies = []remedySite{{name: "mistakes", start: readmeSite, cases: slices.Concat(missingGatewayCases, sidecarCases, omissionCases, similarPortCases)}}

var (
	// startsNamedGateway has a network whose option egress names its gateway.
	startsNamedGateway = inOrder(needsNamesFromDocker, shell(`docker network create outside; network private -o egress=container:vpn
		docker create --name vpn --network outside --sysctl net.ipv4.ip_forward=1 nginx
		docker network connect private vpn; docker start vpn; start web --network private`))
	renamesGateway = shell("docker rename vpn gluetun; docker restart gluetun")
)

var missingGatewayCases = []remedyCase{
	{
		finding: "way-out-missing", when: "after a rename",
		setUp: startsNamedGateway,
		fault: renamesGateway,
		says:  []string{"no container has the name vpn", "Is gluetun the gateway now?", "all of the network's traffic"},
		first: inOrder(
			prints("weft doctor --json", `"way-out-missing"`, `"way-out-bypassed"`, "it needs both networks"),
			shell("! weft doctor --json | grep 'network disconnect'"),
			prints("weft explain web "+lanServer+" --json", "Is gluetun the gateway now?")),
		types: []string{"weft network update private -o egress=container:gluetun"}, stopped: []string{"vpn"},
	},
	{
		cause: "no-way-out", question: "web " + lanServer, asksThen: "web vpn:80",
		setUp: startsNamedGateway,
		fault: shell("docker stop vpn"),
		types: []string{"docker start vpn"},
	},
}

const startSidecar = "docker run -d --name side --network container:site nginx /probe serve tcp:81"

var startsSiteWithSidecar = shell("network shop; start site --network shop; " + startSidecar)

var sidecarCases = []remedyCase{
	{
		cause: "address-missing", when: "in a sidecar", question: "side " + lanServer,
		setUp: startsSiteWithSidecar,
		fault: shell("docker restart site"),
		first: inOrder(
			prints("weft explain site side:81 --json", "site, which has restarted since", "docker restart side"),
			prints("weft explain side lan.site.test:7000 --json", "docker restart side")),
		types: []string{"docker restart side"},
	},
	{
		cause: "address-missing", when: "in a sidecar of a stopped container", question: "side " + lanServer,
		setUp: startsSiteWithSidecar,
		fault: shell("docker stop site"),
		says:  []string{"once site runs"},
		first: shell("docker start site"),
		types: []string{"docker restart side"},
		// The advice for a removed owner has no command that the runner could type.
		check: inOrder(
			shell("docker rm -f site; start site --network shop"),
			prints("weft explain side "+lanServer+" --json", "a container that was removed", "create side again", "except those in volumes"),
			shell("docker rm -f side; "+startSidecar+"; weft explain side "+lanServer)),
	},
}

const (
	staticAddress    = "198.51.100.53" // outside of the DHCP server's range
	lanAddressOfHost = "198.51.100.1"
)

var omissionCases = []remedyCase{
	{
		cause: "host-route", when: "without an address of the host", question: "host site:80",
		setUp: shell("network apart --internal -o com.docker.network.bridge.inhibit_ipv4=true; start site --network apart"),
		says:  []string{"reach each other at all ports"}, types: []string{createNetwork},
	},
	{
		cause: "policy", question: "web db:80",
		setUp: shell(`network shop -o policy=closed
			start web --network name=shop,driver-opt=group=web; start db --network name=shop,driver-opt=group=db`),
		says:  []string{"`allow web -> db tcp 80`"},
		first: shell("weft policy show shop >shop.policy; echo 'allow web -> db tcp 80' >>shop.policy"),
		types: []string{"weft policy show shop", "weft policy set", "weft policy test"}, fills: []string{"FILE", "shop.policy"},
		check: staysClosed("db", "web:80"),
		undo:  shell("echo policy=open | weft policy set shop -"),
	},
	{
		cause: "policy", when: "for egress", question: "cam " + privateServer + ":7000",
		setUp: shell("network iot -o egress_policy=internet -o 'deny=* -> host tcp 22'; start cam --network iot"),
		says:  []string{"`allow * -> " + privateServer + " tcp 7000`", "* is every container"},
		first: shell("weft policy show iot >iot.policy; echo 'allow * -> " + privateServer + " tcp 7000' >>iot.policy"),
		types: []string{"weft policy set"}, fills: []string{"FILE", "iot.policy"},
		check: inOrder(
			staysClosed("cam", privateServer+":7001"),
			prints("weft policy show iot", "egress_policy=internet", "deny * -> host tcp 22"),
			prints("weft explain cam host:22 --json", "no allow rule overrides it")),
		undo: shell("printf 'policy=open\\negress_policy=any\\n' | weft policy set iot -"),
	},
	{
		cause: "not-running", when: "after a failed start", question: "host wiki:80",
		setUp: shell("network shop; start web --network shop -p 8080:80"),
		fault: shell("! start wiki --network shop -p 8080:80"),
		says:  []string{"fix that error"},
		first: inOrder(prints("weft explain host wiki:80 --json", "choose another host port"), shell("docker stop web")),
		types: []string{"docker start wiki"}, stopped: []string{"web"},
	},
	{
		finding: "start-failed", when: "with the host's address", leaves: unpinnedOnOlderEngines,
		setUp: shell(createLeasedLAN),
		fault: shell("! start dns --network lan --restart unless-stopped --ip " + lanAddressOfHost),
		says:  []string{"give up " + lanAddressOfHost, "another --ip", "deletes its files"}, types: []string{"docker network disconnect lan dns"},
	},
	{
		cause: "filtered", when: "before the ports of egress_allow", question: "agent lan.site.test:7000",
		setUp: inOrder(setsDNSRouteIfNeeded,
			shell("network cage -o egress_allow=lan.site.test:7000,"+lanServer+"; start agent --network cage --dns "+harness.Client4)),
		fault: shell("iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -i lan0 -j ACCEPT; iptables -P INPUT DROP"),
		says:  []string{"port 4795", "port 4796"}, types: []string{"iptables -A INPUT"},
		undo: shell("iptables -P INPUT ACCEPT; iptables -F INPUT"),
	},
	{
		finding: "start-failed", when: "without a static address", leaves: unpinnedOnOlderEngines,
		setUp: shell(createLeasedLAN),
		fault: shell("! start pihole --network lan --restart unless-stopped --ip " + staticAddress),
		says:  []string{"weft address static " + staticAddress, "weft address reserve pihole ", "docker start pihole"},
		types: []string{"weft address static", "docker start pihole"},
		check: lanReaches(staticAddress+":80", "pihole"),
		undo:  shell("weft address static --remove " + staticAddress),
	},
}

// similarPortCases are about a -p that differs a little from the port that is asked for.
var similarPortCases = []remedyCase{
	{
		cause: "not-listening", when: "without /udp", question: "host " + lanAddressOfHost + ":5300/udp",
		setUp: shell("network shop; start dns --network shop -p 5300:53"),
		says:  []string{"also to the LAN"}, types: []string{"weft publish dns 5300:53/udp"},
		opensToLAN: []string{"port 5300"},
		undo:       shell("weft unpublish dns 5300/udp"),
	},
	{
		cause: "not-listening", when: "with swapped ports", question: "host " + lanAddressOfHost + ":8082",
		setUp: shell("network shop; start wiki --network shop -p 80:8082"),
		first: prints("weft explain host "+lanAddressOfHost+":80 --json", "it listens only at port 80"),
		says:  []string{"also to the LAN"}, types: []string{"weft publish wiki 8082:80"},
		opensToLAN: []string{"port 8082"},
		undo:       shell("weft unpublish wiki 8082"),
	},
	{
		cause: "loopback-only", when: "for a container", question: "app " + lanAddressOfHost + ":8081", asksThen: "app admin:80",
		setUp: startsAdminOnLoopback,
		says:  []string{ownNetwork, "then connect to admin:80", "may include the LAN"}, types: []string{createNetwork},
	},
	{
		cause: "loopback-only", when: "for the LAN", question: harness.Client4 + " host:8081 2>/dev/null",
		setUp: startsAdminOnLoopback,
		fault: func(u *siteUser) { keepDialing(u.t, u.e.LAN.Client, lanAddressOfHost+":8081") },
		says:  []string{"may include the LAN"}, types: []string{"weft publish admin " + lanAddressOfHost},
		opensToLAN: []string{"port 8081"},
		undo:       shell("weft unpublish admin " + lanAddressOfHost + ":8081:80"),
	},
	{
		cause: "loopback-only", when: "for all", question: "app " + lanAddressOfHost + ":8081",
		setUp: startsAdminOnLoopback,
		says:  []string{"may include the LAN"}, types: []string{"weft publish admin"},
		opensToLAN: []string{"port 8081"},
		undo:       shell("weft unpublish admin " + lanAddressOfHost + ":8081:80"),
	},
}

var startsAdminOnLoopback = shell("network front; network back; start app --network front; start admin --network back -p 127.0.0.1:8081:80")
