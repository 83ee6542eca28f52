//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

var hostRemedies = []remedySite{
	{name: "host", start: routingHostSite, cases: hostCases},
	{name: "ufw", start: ufwSite, cases: ufwCases},
}

// publishedWeb starts a container whose port 80 is the host's port 8080.
const publishedWeb = "network shop --subnet " + net1 + "; start web --network shop -p 8080:80"

var hostCases = []remedyCase{
	{
		finding: "firewall-closes",
		setUp:   shell(publishedWeb),
		fault:   inOrder(shell("nft 'table inet own { chain forward { type filter hook forward priority 0; policy drop; }; }'"), webIsClosed),
		says:    []string{"host_firewall=true", "opens the published ports"}, types: []string{"nft insert rule"},
		check: webIsOpen,
		undo:  shell("nft delete table inet own"),
	},
	{
		finding: "forward-drops",
		setUp:   shell(publishedWeb),
		fault:   inOrder(allowHookMoves, shell(`iptables -I FORWARD -i lan0 -m comment --comment 'saves $5, or more.' -j DROP`), webIsClosed),
		says:    []string{"limit it", "may open that interface"}, types: []string{"iptables"},
		check: webIsOpen,
	},
	{
		finding: "rule-bypassed", when: "in a chain of Docker's",
		setUp: shell(publishedWeb),
		fault: inOrder(shell("iptables -I DOCKER -i lan0 -j DROP; iptables -I DOCKER -i lan0 -j LOG --log-prefix dropped:"), webIsOpen),
		types: []string{"iptables"},
		check: webIsClosed,
		undo:  shell("iptables -D DOCKER 1; iptables -D DOCKER 1; iptables -F DOCKER-USER"),
	},
	{
		finding: "rule-bypassed", when: "with a mark in nftables",
		setUp: shell(publishedWeb),
		fault: inOrder(shell(`nft 'table inet own {
			chain early { type filter hook prerouting priority -150; iifname lan0 tcp dport 8080 meta mark set 1; }
			chain late { type filter hook forward priority 10; meta mark 1 drop comment "closed, for now"; }
		}'`), webIsOpen),
		types: []string{"nft"},
		check: webIsClosed,
		undo:  shell("nft delete table inet own"),
	},
	{
		finding: "rule-differs",
		setUp:   shell(publishedWeb),
		fault:   shell("iptables -t nat -I " + snatToClient),
		types:   []string{"nft"},
		check: func(u *siteUser) {
			u.e.LAN.Client.Serve(u.t, "tcp:80", "udp:53")
			u.e.Dials(u.t, "web", harness.Client4, harness.Second4)
		},
		undo: shell("iptables -t nat -D " + snatToClient + "; nft delete table ip local_nat"),
	},
	{
		finding: "rule-unreached",
		setUp:   shell(publishedWeb),
		fault: inOrder(allowHookMoves, shell("iptables -I FORWARD -i lan0 -j ACCEPT; iptables -I DOCKER-USER -i lan0 -p tcp --dport 80 -j REJECT"),
			webIsOpen),
		types: []string{"iptables"},
		check: webIsClosed,
		undo:  shell("iptables -D FORWARD -i lan0 -j ACCEPT; iptables -F DOCKER-USER; iptables -t mangle -F FORWARD"),
	},
	{
		finding: "firewall-saved",
		setUp:   shell(publishedWeb),
		fault:   shell(`printf '%s\n' 'table inet own {' '}' 'table netdev weft {' ' chain c { fwd to wfs0; }' '}' >/etc/nftables.conf`),
		says:    []string{"keep a copy", "delete weft's rules"}, types: []string{"cp "},
		check: shell("grep own /etc/nftables.conf; grep weft /etc/nftables.conf.with-weft"),
		undo:  shell("rm -f /etc/nftables.conf /etc/nftables.conf.with-weft"),
	},
	{
		finding: "forward-open",
		setUp:   shell(publishedWeb),
		fault: shell(`printf '%s\n' 'table ip filter {' ' chain FORWARD {' '  iifname wg0 accept' \
			'  counter packets 0 bytes 0 accept comment "weft"' ' }' '}' >/etc/nftables.conf`),
		says: []string{"keep a copy", "delete weft's rules"}, types: []string{"cp "},
		check: shell("grep wg0 /etc/nftables.conf"),
		undo:  shell("rm -f /etc/nftables.conf /etc/nftables.conf.with-weft"),
	},
	{
		finding: "foreign-address",
		setUp:   shell(publishedWeb),
		fault: shell(`port=$(ip -o link | grep -o 'wfv[0-9a-z]*' | head -n 1)
			ip address add 169.254.2.2/16 dev $port; ip route add default via 169.254.0.1 dev $port metric 1000`),
		types: []string{"ip route del"},
		check: inOrder(webIsOpen, shell("ip route show default | grep lan0")),
	},
	{
		finding: "route-missing",
		setUp:   shell(publishedWeb),
		fault:   shell("ip route del default"),
		types:   []string{"ip route add"}, fills: []string{"ROUTER", harness.Client4},
	},
	{
		finding: "subnet-filtered",
		setUp:   shell(publishedWeb),
		fault: inOrder(allowRoutingRepairs, shell(`sysctl -w net.ipv4.conf.all.rp_filter=1; ip link add vpn0 up type veth peer name vpn1
			ip route add `+lan4+` dev vpn0 table 52; ip rule add pref 5270 lookup 52`), clientForgetsNeighbors, webIsClosed),
		says: []string{"allow LAN access", "forged source addresses"}, types: []string{"sysctl"},
		check: inOrder(webIsOpen, shell("test $(sysctl -n net.ipv4.conf.all.rp_filter) = 1")),
		undo:  shell("ip rule del pref 5270; ip link del vpn0; sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.lan0.rp_filter=0"),
	},
	{
		finding: "arp-ignored", leaves: unpinnedOnOlderEngines,
		setUp: shell("sysctl -w net.ipv4.conf.all.arp_ignore=2; weft network create lan --lan --range 198.51.100.200-209; start web --network lan"),
		says:  []string{"all interfaces"}, types: []string{"sysctl"},
		check: func(u *siteUser) { u.e.Sees(u.t, u.e.Machine, u.e.Address(u.t, "web", "lan")+":80", "web") },
		undo:  shell("sysctl -w net.ipv4.conf.all.arp_ignore=0"),
	},
	{
		finding: "subnet-overlaps",
		setUp:   composeUp("{driver: weft:latest, ipam: {driver: weft:latest, config: [{subnet: " + net1 + "}]}}"),
		fault:   shell("ip route add 10.201.0.0/16 via " + harness.Client4),
		first:   shell("sed -i s/10.201/10.202/ docker-compose.yml"),
		types:   []string{"cd "},
		undo:    shell("ip route del 10.201.0.0/16"),
	},
	{
		finding: "forwarding-left-on",
		fault: shell(`docker plugin disable weft; nft 'add table inet weft; delete table inet weft'
			sysctl -w net.ipv6.conf.all.forwarding=2 net.ipv6.conf.lo.forwarding=7`), // These values are weft's signature.
		first: func(u *siteUser) { u.e.Allow("restored: ", 0, 2, "the table is deleted") },
		types: []string{"sysctl"}, leaves: []string{"plugin-down"},
		undo: inOrder(shell("docker plugin enable weft"), func(u *siteUser) { u.e.WaitPlugin(u.t) }),
	},
	{
		finding: "forwarding-guarded", when: "on a router",
		setUp: func(u *siteUser) {
			replacePluginFiles(u.t, u.e, releasetest.Bundle(u.t, releaseWithFixedIPv6Guard))
			u.runs("ip6tables -P FORWARD ACCEPT") // Docker 20.10 has set DROP.
			transitHost{u.e}.startWeb(u.t)
		},
		fault: func(u *siteUser) { transitHost{u.e}.changeRelease(u.t, "upgrade", harness.Suite.Bundle, "1") },
		says:  []string{"sysctl", "forward for everybody"}, types: []string{"weft set"},
		first: func(u *siteUser) { u.e.Allow("guard", 0, 10, "the user turns the guard off") },
		check: func(u *siteUser) { u.e.Sees(u.t, u.e.LAN.Client, transitServer, "far") },
		undo:  shell("weft set FORWARD_GUARD="),
	},
}

// snatToClient is a rule for one destination, so that the option host_ipv4 cannot replace it.
const snatToClient = "POSTROUTING -s " + net1 + " -d " + harness.Client4 + " -j SNAT --to-source " + harness.Second4

var ufwCases = []remedyCase{
	{
		finding: "firewall-bypassed",
		setUp:   inOrder(shell(publishedWeb), webIsOpen),
		types:   []string{"weft network update shop"},
		check:   inOrder(webIsClosed, withUFW("ufw route allow to any port 80 proto tcp"), webIsOpen),
		undo:    withUFW("ufw route delete allow to any port 80 proto tcp"),
	},
	{
		finding: "ufw-bypassed",
		setUp:   shell(publishedWeb),
		fault:   withUFW("ufw deny 8080"),
		types:   []string{"printf"},
		check:   webIsOpen, // The client is on the LAN.
		undo:    withUFW("ufw delete deny 8080"),
	},
}

// routingHostSite has a host with its own /etc, a default route, and the second LAN of a transitHost.
func routingHostSite(t *testing.T) site {
	t.Helper()
	h := transitHost{harness.NewEngineWith(t, nil, withOwnEtc(t))}
	h.setForwarding(t, "0")
	h.addSecondLAN(t)
	h.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	h.InstallPlugin(t)
	return site{hosts: harness.Members{h.Engine}}
}

// ufwSite has a host with an active ufw, whose engine leaves the firewall alone.
func ufwSite(t *testing.T) site {
	t.Helper()
	h := newUFWHostWith(t, map[string]any{"iptables": false, "ip6tables": false})
	h.ufw(t, "ufw --force enable")
	return site{hosts: harness.Members{h.Engine}}
}

func withUFW(script string) step {
	return func(u *siteUser) { ufwHost{Engine: u.e}.ufw(u.t, script) }
}

// composeEdit writes the file of a project with the service web, whose network has a definition in flow style.
func composeEdit(network string) step {
	return shell("cat >docker-compose.yml <<EOF\n" +
		"services: {web: {image: " + harness.Image + ", container_name: web, hostname: web, networks: [net]}}\n" +
		"networks:\n  net: " + network + "\nEOF")
}

// composeUp starts the project of composeEdit.
func composeUp(network string) step {
	return inOrder(composeEdit(network), func(u *siteUser) { u.project().compose(u.t, "up", "-d") })
}

func webIsOpen(u *siteUser) { u.e.Sees(u.t, u.e.LAN.Client, harness.Host4+":8080", "web") }

func webIsClosed(u *siteUser) {
	wantPathsClosed(u.t, tcpPath{newVantage(u.t, u.e.LAN.Client), harness.Host4 + ":8080"})
}

func clientForgetsNeighbors(u *siteUser) { u.e.LAN.Client.Net(u.t, "ip", "neigh", "flush", "all") }

func allowHookMoves(u *siteUser) {
	u.e.Allow(" FORWARD ", 0, harness.HookMoves, "the user changes the chain")
}

func allowRoutingRepairs(u *siteUser) {
	u.e.Allow("repaired: ", 0, 20, "a VPN starts and stops")
}
