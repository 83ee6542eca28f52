//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/switchtest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var lanRemedies = []remedySite{{name: "lan", start: homeLANSite, cases: []remedyCase{
	{
		finding: "network-cut", leaves: unpinnedOnOlderEngines,
		setUp: shell(leasedWeb),
		fault: inOrder(allowParentRepairs, shell("ip link set lan0 down")),
		types: []string{"ip link set lan0 up"},
		check: lanReachesWeb("lan"),
		undo:  shell("ip route replace default via " + harness.Client4),
	},
	{
		finding: "address-conflict", leaves: unpinnedOnOlderEngines,
		setUp: shell("weft network create lan --lan --range 198.51.100.200-209"),
		fault: webTakesAddressOfPhone,
		types: []string{"docker restart web"},
		check: lanReachesWeb("lan"),
	},
	{
		finding: "ipam-options-dropped", when: "and the file asks for DHCP",
		setUp: inOrder(needsCompose2, composeUp(composeLAN(", options: {dhcp: lan0}")), hasWarning("ipam-options-dropped")),
		says:  []string{"`net: {external: true, name: shop_net_dhcp}`", "except those in volumes"},
		first: shell("sed -i 's/^  net: .*/  net: {external: true, name: shop_net_dhcp}/' docker-compose.yml"),
		types: []string{"docker network create"},
		check: inOrder(webHasLease("shop_net_dhcp"), lanReachesWeb("shop_net_dhcp")),
	},
	{
		finding: "ipam-options-dropped", when: "and it does not",
		setUp: inOrder(needsCompose2, composeUp(composeLAN("")), hasNoWarning),
		first: shell(`sed -i 's|subnet: |ip_range: 198.51.100.208/28, &|' docker-compose.yml`),
		types: []string{"cd "},
		check: lanReachesWeb("shop_net"),
	},
	{
		finding: "dhcp-overlap", leaves: unpinnedOnOlderEngines,
		setUp: composeUp(composeLAN("")),
		fault: shell("ip address add 198.51.100.161/24 dev lan0 valid_lft 3600 preferred_lft 3600"), // the host's own lease
		first: shell(`docker network disconnect shop_net web; docker network rm shop_net
			sed -i 's/^  net: .*/  net: {external: true, name: leased}/' docker-compose.yml`),
		types: []string{"weft network create", "cd "}, fills: []string{"NAME", "leased"},
		check: webHasLease("leased"),
		undo:  shell("ip address del 198.51.100.161/24 dev lan0"),
	},
	{
		finding: "address-unpinned",
		setUp:   inOrder(needsEngineWithoutNames, shell(leasedWeb)),
		types:   []string{"weft address pin web"},
		check:   inOrder(webKeepsAddressWhileStopped, webHasLease("lan"), lanReachesWeb("lan")),
	},
	{
		finding: "subnet-elsewhere", when: "in Compose", leaves: unpinnedOnOlderEngines,
		setUp: composeUp(composeRange("198.51.10")),
		says:  []string{"`ipam: {config: [{subnet: SUBNET, gateway: ADDRESS}]}`", "recreating deletes"},
		first: composeEdit(composeRange("198.51.100")),
		types: []string{"cd "},
		check: lanReachesWeb("shop_net"),
	},
	{
		finding: "parent-renumbered", when: "in Compose", leaves: unpinnedOnOlderEngines,
		setUp: composeUp(composeRange("198.51.100")),
		fault: inOrder(allowParentRepairs, lanMovesTo("203.0.113")),
		says:  []string{"`ipam: {config: [{subnet: \"203.0.113.0/24\"}]}`", "recreating deletes"},
		first: composeEdit(composeRange("203.0.113")),
		types: []string{"cd "},
		check: lanReachesWeb("shop_net"),
	},
	{
		finding: "ipam-options-ignored", when: "in Compose", leaves: unpinnedOnOlderEngines,
		setUp: inOrder(needsCompose1, composeUp(composeMacvlan(dockerIPAMWithDHCP))),
		says:  []string{"`ipam: {driver: \"weft:latest\"}`", "without its IP range", "recreating deletes"},
		first: composeEdit(composeLAN(", options: {dhcp: lan0}")),
		types: []string{"cd "},
		check: inOrder(webHasLease("shop_net"), lanReachesWeb("shop_net")),
	},
	{
		finding: "sender-refused", when: "in Compose, without an IPAM",
		setUp: inOrder(needsCompose2, lanJoinsBridge,
			composeUp(`{driver: weft:latest, driver_opts: {bridge: br0}, ipam: {driver: "null"}}`)),
		fault: webSendsFrom(leasedAddress, harness.Client4),
		says:  []string{"`weft network create` and `external: true`", "recreating deletes"},
		first: inOrder(shell("weft network create lan --lan --parent br0"), composeEdit("{external: true, name: lan}")),
		types: []string{"cd "},
		check: inOrder(webHasLease("lan"), lanReachesWeb("lan")),
	},
	{
		finding: "dhcp-unavailable", when: "because the server is full",
		setUp: inOrder(needsNamesFromDocker, routerWithOneAddress, shell("weft network create lan --lan")),
		// weft releases the lease of a container that has run only once, and briefly.
		fault: shell("start job --network lan; docker restart job; docker rm -f job"),
		says:  []string{"check that", "give up the addresses"}, types: []string{"weft address release"},
		check: inOrder(shell("start web --network lan"), lanReachesWeb("lan")),
	},
	{
		finding: "dhcp-other-subnet", leaves: unpinnedOnOlderEngines,
		setUp: shell(leasedWeb),
		fault: func(u *siteUser) {
			stopRouter(u)
			u.dhcp = u.e.LAN.DHCPHome(u.t)
		},
		says: []string{"if that server is the LAN's new router", "deletes the network"}, types: []string{"docker network disconnect"},
		check: inOrder(webHasLease("lan"), lanReachesWeb("lan")),
	},
	{ // This case is the last, because the host keeps the advertised prefix.
		finding: "lease-missing", when: "after a change of the prefix", leaves: []string{"container-detached"},
		setUp: func(u *siteUser) { (&homeRouter{Machine: u.e.LAN.Client}).setPrefix(u.t, secondPrefix) },
		fault: shell("network lan -o mode=macvlan -o parent=lan0 --ipam-opt dhcp=lan0 --ipam-opt dhcp_timeout=4s " +
			"--ipv6 --subnet " + firstPrefix + "/64; start web --network lan"),
		says:  []string{"docker restart web", "if the LAN has a new prefix"},
		first: shell("docker network disconnect lan web"),
		types: []string{"weft network create"}, fills: []string{"NAME", "home"},
		check: inOrder(shell("docker network connect home web"), webHasLease("home"), lanReachesWebIn(secondPrefix)),
	},
}}, {name: "ipvlan", start: filteredLANSite, cases: []remedyCase{
	{
		finding: "mac-filtered", leaves: []string{"container-detached"},
		setUp: shell(leasedWeb),
		says:  []string{"allow the container's addresses", "deletes the network"},
		first: shell("docker network disconnect lan web"), types: []string{"docker network rm lan && weft network create"},
		check: inOrder(shell("docker network connect lan web"), lanReachesWeb("lan"), hasNoWarning),
	},
}}}

// filteredLANSite is a homeLANSite whose switch accepts only the MAC address of the host's card.
func filteredLANSite(t *testing.T) site {
	t.Helper()
	harness.NeedKind(t, "ipvlan")
	e, port := newSwitchedHost(t)
	e.LAN.Wire.Net(t, "nft", switchtest.OnlyMAC(port, harness.CardMAC(harness.Host4)))
	return site{hosts: harness.Members{e}, dhcp: e.LAN.DHCPHost(t)}
}

// unpinnedOnOlderEngines is the warning that every container on a LAN has before Docker 29.
var unpinnedOnOlderEngines = []string{"address-unpinned"}

// leasedWeb starts a container on the README's LAN network.
const leasedWeb = "weft network create lan --lan; start web --network lan"

// homeLANSite has a host with a static address, on a LAN whose router is its DHCP server.
func homeLANSite(t *testing.T) site {
	t.Helper()
	e, _ := newSwitchedHost(t)
	return site{hosts: harness.Members{e}, dhcp: e.LAN.DHCPHost(t)}
}

// composeLAN returns a Compose network for the whole LAN, with additions to its ipam.
func composeLAN(ipam string) string {
	return composeMacvlan("driver: weft:latest, config: [{subnet: " + lan4 + ", gateway: " + harness.Client4 + "}]" + ipam)
}

// composeMacvlan returns a Compose network on the LAN with the given keys of ipam.
func composeMacvlan(ipam string) string {
	return "{driver: weft:latest, driver_opts: {mode: macvlan, parent: lan0}, ipam: {" + ipam + "}}"
}

// dockerIPAMWithDHCP has an option that Docker's IPAM ignores. Its range keeps that IPAM off the host's address.
const dockerIPAMWithDHCP = "driver: default, options: {dhcp: lan0}, " +
	"config: [{subnet: " + lan4 + ", gateway: " + harness.Client4 + ", ip_range: 198.51.100.208/28}]"

// composeRange returns a Compose network with a range of the /24 that begins with three numbers.
func composeRange(numbers string) string {
	return composeMacvlan(fmt.Sprintf("driver: weft:latest, config: [{subnet: %[1]s.0/24, gateway: %[1]s.100, ip_range: %[1]s.208/28}]", numbers))
}

// lanMovesTo moves the host and the router to the /24 that begins with three numbers, until the case ends.
func lanMovesTo(numbers string) step {
	return func(u *siteUser) {
		router := numbers + ".100"
		u.e.LAN.Client.Net(u.t, "ip", "address", "add", router+"/24", "dev", "lan0")
		u.runs("ip -4 address save dev lan0 >addresses; ip -4 address flush dev lan0")
		u.t.Cleanup(func() {
			u.runs("ip -4 address flush dev lan0; ip address restore <addresses; ip route replace default via " + harness.Client4)
			u.e.LAN.Client.Net(u.t, "ip", "address", "del", router+"/24", "dev", "lan0")
		})
		u.runs("ip address add " + numbers + ".1/24 dev lan0; ip route replace default via " + router)
	}
}

// lanJoinsBridge makes the host's card a port of br0 until the case ends, as on a host with virtual machines.
func lanJoinsBridge(u *siteUser) {
	u.runs("ip -4 address save dev lan0 >addresses; ip -4 address flush dev lan0")
	u.t.Cleanup(func() {
		u.runs("docker ps -aq | xargs -r docker rm -f; docker network prune -f; ip link del br0")
		u.runs("ip address restore <addresses; ip route replace default via " + harness.Client4)
	})
	u.runs("ip link add br0 up type bridge; ip link set lan0 master br0")
	u.runs("ip address add " + harness.Host4 + "/24 dev br0; ip route replace default via " + harness.Client4)
}

// webKeepsAddressWhileStopped starts another container in the meantime, which would take an address that is not pinned.
func webKeepsAddressWhileStopped(u *siteUser) {
	before := u.e.Address(u.t, "web", "lan")
	u.runs("docker stop web; start other --network lan; docker start web")
	if after := u.e.Address(u.t, "web", "lan"); after != before {
		u.t.Errorf("web had %s, and now has %s", before, after)
	}
}

func hasWarning(code string) step {
	return func(u *siteUser) {
		findings, err := u.findings()
		if !slices.ContainsFunc(findings, func(f doctorFinding) bool { return f.Code == code && f.Severity == "warning" }) {
			u.t.Errorf("doctor has no warning %s: %+v %v", code, findings, err)
		}
	}
}

func hasNoWarning(u *siteUser) {
	if err := u.doctorIsContent("", nil); err != nil {
		u.t.Error(err)
	}
}

func lanReachesWeb(network string) step {
	return func(u *siteUser) { u.e.Sees(u.t, u.e.LAN.Client, u.e.Address(u.t, "web", network)+":80", "web") }
}

// lanReachesWebIn waits until web has an address from an advertised prefix, and answers there.
func lanReachesWebIn(prefix string) step {
	return func(u *siteUser) {
		advertised := regexp.MustCompile(strings.TrimSuffix(prefix, ":") + `[0-9a-f:]+`)
		var address string
		waittest.Until(u.t, "web has an advertised address", func() bool {
			address = advertised.FindString(u.runs("docker exec web ip -6 address"))
			return address != ""
		})
		u.e.Sees(u.t, u.e.LAN.Client, "["+address+"]:80", "web")
	}
}

func webHasLease(network string) step {
	return func(u *siteUser) {
		place := u.e.PlaceOf(u.t, "web", network)
		if leases := u.dhcp.Leases(u.t); leases[place.IPAddress] != place.MacAddress {
			u.t.Errorf("web has %+v, and the router %v", place, leases)
		}
	}
}

// webTakesAddressOfPhone starts a container while the host's cable is pulled, so that weft cannot probe its address.
func webTakesAddressOfPhone(u *siteUser) {
	port := "p-" + u.e.Name
	u.e.LAN.Wire.Net(u.t, "ip", "link", "set", port, "down")
	u.runs("start web --network lan")
	u.e.LAN.Station(u.t, "phone", u.e.Address(u.t, "web", "lan")+"/24")
	u.e.LAN.Wire.Net(u.t, "ip", "link", "set", port, "up")
}

// stopRouter stops the site's DHCP server until the case ends.
func stopRouter(u *siteUser) {
	usual := u.dhcp
	usual.Stop()
	u.t.Cleanup(func() { usual.Start(u.t) })
}

func routerWithOneAddress(u *siteUser) {
	stopRouter(u)
	u.dhcp = u.e.LAN.DHCP(u.t, "lan0", harness.Client4, "198.51.100.150", "198.51.100.150")
}

func allowParentRepairs(u *siteUser) {
	u.e.Allow("repair", 0, 20, "the parent goes down and up")
}
