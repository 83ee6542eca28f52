package ipam

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The scripts remove networks and create them again, as `docker compose down` and `up` do. P is the ID of the last
// pool. "parent LINK" and "parent unknown" set what the driver knows of the subnet's network. "host LINK" moves the
// host's own address.
func TestNameKeepsAddressWhenNetworkIsRecreated(t *testing.T) {
	const down = `
		parent eth0
		pool local 10.1.0.0/24 -> …
		gw P -> 10.1.0.1/24
		addr P for db -> 10.1.0.2/24
		addr P for web -> 10.1.0.3/24
		free P 10.1.0.2 -> ok
		free P 10.1.0.3 -> ok
		unpool P -> ok`
	const up = `
		pool local 10.1.0.0/24 -> …
		gw P -> 10.1.0.1/24`
	for name, script := range map[string]string{
		"in another order, beside a new container, after a restart": down + `
			restart` + up + `
			addr P for new -> 10.1.0.4/24
			addr P -> 10.1.0.5/24
			addr P for web -> 10.1.0.3/24
			addr P for db -> 10.1.0.2/24
			saved ->`,
		"IPv6": `
			pool local fd00:1::/64 -> …
			addr P for db -> fd00:1::1/64
			addr P for web -> fd00:1::2/64
			unpool P -> ok
			pool local fd00:1::/64 -> …
			addr P for web -> fd00:1::2/64`,
		"in a network that gets a gateway": `
			pool local 10.1.0.0/24 -> …
			addr P for db -> 10.1.0.1/24
			unpool P -> ok
			pool local 10.1.0.0/24 -> …
			gw P -> 10.1.0.254/24
			addr P for db -> 10.1.0.1/24`,
		"a subnet that weft picks, under another driver": `
			pool local 4 -> …
			addr P for db -> ….1/24
			addr P for web -> ….2/24
			unpool P -> ok
			pool local 4 -> …
			addr P for web -> ….2/24`,
		"not on another parent": down + `
			parent eth1` + up + `
			addr P for other -> 10.1.0.2/24
			unpool P -> ok
			parent eth0` + up + `
			addr P for web -> 10.1.0.3/24`,
		"the parent is known after a restart, and when the driver no longer knows the network": `
			parent eth0` + up + `
			addr P for db -> 10.1.0.2/24
			restart
			parent unknown
			unpool P -> ok
			parent eth1` + up + `
			addr P for other -> 10.1.0.2/24`,
		"on a renamed parent": down + `
			parent enp1s0
			host enp1s0` + up + `
			addr P for web -> 10.1.0.3/24`,
		"on both of two networks that share a subnet, in any order": `
			pool local 10.1.0.0/24 sub 10.1.0.0/25 -> …
			addr P 10.1.0.9 for web -> 10.1.0.9/24
			pool local 10.1.0.0/24 sub 10.1.0.128/25 -> …
			addr P for web -> 10.1.0.128/24
			free P 10.1.0.128 -> ok
			restart
			addr P for db -> 10.1.0.129/24
			addr P for web -> 10.1.0.128/24
			free P 10.1.0.128 -> ok
			free P 10.1.0.129 -> ok
			unpool P -> ok
			unpool weft-local,10.1.0.0/24,10.1.0.0/25 -> ok
			restart
			saved -> db web web
			pool local 10.1.0.0/24 sub 10.1.0.128/25 -> …
			addr P for new -> 10.1.0.130/24
			addr P for web -> 10.1.0.128/24
			pool local 10.1.0.0/24 sub 10.1.0.0/25 -> …
			addr P for web -> 10.1.0.9/24
			free P 10.1.0.9 -> ok
			forget weft-local web -> nothing is kept for web…
			addr P for web -> 10.1.0.1/24`,
		"for 30 days": down + `
			wait 719h
			saved -> db web
			wait 1h
			saved ->` + up + `
			addr P for web -> 10.1.0.2/24`,
		"another project in the subnet does not prolong them": down + `
			wait 719h` + up + `
			addr P for other -> 10.1.0.4/24
			unpool P -> ok
			wait 1h
			saved -> other`,
		"as long as keep says, from the container's end": `
			pool local 10.1.0.0/24 keep=1000h -> …
			addr P for web -> 10.1.0.1/24
			free P 10.1.0.1 -> ok
			wait 100h
			unpool P -> ok
			wait 899h
			saved -> web
			wait 1h
			saved ->`,
		"not into a network with keep=0": down + `
			pool local 10.1.0.0/24 keep=0 -> …
			addr P for web -> 10.1.0.1/24`,
		"not outside the new range": down + `
			pool local 10.1.0.0/24 sub 10.1.0.128/25 -> …
			addr P for web -> 10.1.0.128/24`,
		"the gateway, a reservation and --ip come first": down + `
			pool local 10.1.0.0/24 reserve.nas=10.1.0.2 -> …
			gw P 10.1.0.3 -> 10.1.0.3/24
			addr P for web -> 10.1.0.1/24
			addr P 10.1.0.9 for db -> 10.1.0.9/24
			saved ->`,
		"a full pool gives them to others": `
			pool local 10.1.0.0/30 -> …
			addr P for web -> 10.1.0.1/30
			unpool P -> ok
			pool local 10.1.0.0/30 -> …
			addr P for a -> 10.1.0.2/30
			addr P for b -> 10.1.0.1/30
			addr P for web -> error: no free address…`,
		"generated names replace each other, and get no saved binding": `
			pool local 10.1.0.0/30 -> …
			addr P for web -> 10.1.0.1/30
			free P 10.1.0.1 -> ok
			addr P for zen_bell -> 10.1.0.2/30
			free P 10.1.0.2 -> ok
			addr P for zen_bohr -> 10.1.0.2/30
			unpool P -> ok
			saved -> web
			pool local 10.1.0.0/30 -> …
			addr P for zen_bose -> 10.1.0.2/30
			free P 10.1.0.2 -> ok
			addr P for zen_curie -> 10.1.0.2/30
			addr P for web -> 10.1.0.1/30`,
		"a container with a generated name only borrows the last address": `
			pool local 10.1.0.0/30 -> …
			addr P for web -> 10.1.0.1/30
			addr P for db -> 10.1.0.2/30
			free P 10.1.0.1 -> ok
			free P 10.1.0.2 -> ok
			addr P for zen_bell -> 10.1.0.1/30
			addr P for zen_bohr -> 10.1.0.2/30
			free P 10.1.0.1 -> ok
			free P 10.1.0.2 -> ok
			restart
			addr P for db -> 10.1.0.2/30
			addr P for web -> 10.1.0.1/30`,
		"one of two networks that share a subnet": `
			pool local 10.1.0.0/24 sub 10.1.0.0/25 -> …
			pool local 10.1.0.0/24 sub 10.1.0.128/25 -> …
			addr P for db -> 10.1.0.128/24
			addr P for web -> 10.1.0.129/24
			free P 10.1.0.128 -> ok
			free P 10.1.0.129 -> ok
			unpool P -> ok
			addr weft-local,10.1.0.0/24,10.1.0.0/25 for web -> 10.1.0.1/24
			saved -> db web
			pool local 10.1.0.0/24 sub 10.1.0.128/25 -> …
			addr P for new -> 10.1.0.130/24
			addr P for db -> 10.1.0.128/24`,
		"a reservation by command, but no address without a name": up + `
			reserve weft-local 10.1.0.20 nas -> …reserved for nas…
			addr P 10.1.0.9 -> 10.1.0.9/24
			unpool P -> ok
			saved -> nas` + up + `
			addr P for nas -> 10.1.0.20/24`,
		"until weft address forget": down + `
			forget weft-local web -> nothing is kept for web in pool 10.1.0.0/24 any more` + up + `
			forget weft-local 10.1.0.2 -> nothing is kept for db in pool 10.1.0.0/24 any more
			restart
			addr P for web -> 10.1.0.2/24`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var parents []string
			h, id := newFrozenHost(t), ""
			h.more = func(c *testConfig) { c.LinksWith = func(netip.Prefix) []string { return parents } }
			h.restart()
			for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
				call, want, _ := strings.Cut(strings.TrimSpace(line), " ->")
				got := ""
				switch words := strings.Fields(call); words[0] {
				case "restart":
					h.restart()
				case "parent":
					parents = words[1:]
					if words[1] == "unknown" {
						parents = nil
					}
				case "host":
					h.addressed = hostOn(words[1], "10.1.0.250/24")
				case "wait":
					d, err := time.ParseDuration(words[1])
					must(t, err)
					h.clock = h.clock.Add(d)
				case "saved":
					for _, n := range h.Status(t.Context()).SavedBindings {
						got = strings.TrimSpace(got + " " + n.Name)
					}
				case "pool":
					id = h.do(call)
					got = id
				default:
					got = h.do(strings.Replace(call, " P", " "+id, 1))
				}
				if !matches(got, strings.TrimSpace(want)) {
					t.Errorf("%s: got %q, want%s", call, got, want)
				}
			}
		})
	}
}

// The DHCP server forgets its clients while the network is gone.
func TestNameKeepsAddressWhenDHCPNetworkIsRecreated(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.addressFor(leasedPool, "db", "")
	before := l.addressFor(leasedPool, "web", "")
	l.do("unpool " + leasedPool)
	clear(l.server.leases)
	_, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan0"})
	must(t, err)
	if after := l.addressFor(leasedPool, "web", ""); after != before {
		t.Errorf("web had %s, and now has %s", before, after)
	}
}

// The address server grants the former address again, unless another host has it.
func TestNameKeepsAddressWhenServerNetworkIsRecreated(t *testing.T) {
	s := newTestServer(t)
	h := s.lab("alpha", "")
	h.want("addr POOL 10.88.0.50 for web -> 10.88.0.50/24", "addr POOL 10.88.0.51 for db -> 10.88.0.51/24",
		"addr POOL for cache -> 10.88.0.2/24", "unpool POOL -> ok")
	h.after(time.Minute)
	s.lab("beta", "server.spare=0").want("addr POOL 10.88.0.51 -> 10.88.0.51/24")
	h.want("pool local 4 server=unix:site.sock server.network=lab -> POOL", "addr POOL for db -> 10.88.0.3/24",
		"addr POOL for web -> 10.88.0.50/24", "addr POOL for cache -> 10.88.0.2/24")
}

// The network is removed on its last host, which deletes the names in etcd.
func TestNameKeepsAddressWhenSharedSpaceIsRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expect(t, []*testHost{newHost(t, "alpha", newMemoryCluster())}, `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE for db -> 10.44.0.1/16
			alpha: addr BLUE for web -> 10.44.0.2/16
			alpha: free BLUE 10.44.0.1 -> ok
			alpha: free BLUE 10.44.0.2 -> ok
			alpha: unpool BLUE -> ok
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE for new -> 10.44.0.3/16
			alpha: addr BLUE for web -> 10.44.0.2/16
			alpha: addr BLUE for db -> 10.44.0.1/16`)
	})
}

// A host that leaves hands its blocks over, and later requests the former addresses back. If one is in use, the name
// gets a free address from whichever block the host has received by then.
func TestNameKeepsAddressWhenDividedSpaceIsRejoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, fmt.Sprintf(`
			alpha: %[1]s
			beta: %[1]s
			alpha: addr P for db -> 10.44.0.1/24
			alpha: addr P 10.44.0.99 for web -> 10.44.0.99/24
			alpha: unpool P -> ok
			beta: addr P 10.44.0.1 -> 10.44.0.1/24
			alpha: %[1]s
			alpha: addr P for web -> 10.44.0.99/24
			alpha: addr P for db -> 10.44.0.…/24`, "pool local 10.44.0.0/24 space=blue -> P"))
		if n := checkOwnership(t, all, div24); n != 3 {
			t.Errorf("%d addresses are assigned, want 3", n)
		}
	})
}

// The hosts give an overlay egress=driver one after the other, so its gateway is chosen while containers have addresses.
func TestNameKeepsAddressWhenDividedSpaceGetsGateway(t *testing.T) {
	for name, script := range map[string]string{
		"first on the host with the first address": `
			alpha: unpool P -> ok
			alpha: %[1]s
			alpha: gw P -> 10.44.0.…/24
			alpha: addr P for db -> 10.44.0.1/24
			beta: unpool P -> ok
			beta: %[1]s
			beta: gw P -> 10.44.0.…/24
			beta: addr P for web -> 10.44.0.251/24`,
		"first on the other host": `
			beta: unpool P -> ok
			beta: %[1]s
			beta: gw P -> 10.44.0.…/24
			beta: addr P for web -> 10.44.0.251/24
			alpha: unpool P -> ok
			alpha: %[1]s
			alpha: gw P -> 10.44.0.…/24
			alpha: addr P for db -> 10.44.0.1/24`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				play(t, l, all, div24, fmt.Sprintf(`
					alpha: %[1]s
					beta: %[1]s
					alpha: addr P for db -> 10.44.0.1/24
					beta: addr P for web -> 10.44.0.251/24`+script, "pool local 10.44.0.0/24 space=blue -> P"))
			})
		})
	}
}
