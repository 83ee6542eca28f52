//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// routerFile returns a file of examples/routed, after replacing each old string with a new one.
func routerFile(t *testing.T, name string, oldnew ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(routedExample, name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer(oldnew...).Replace(string(text))
}

// modeRoutedFiles returns bird.conf and frr.conf for a routedPair, edited as their comments say for hosts that have only
// mode=routed.
func modeRoutedFiles(t *testing.T) (bird, frr string) {
	t.Helper()
	bird = routerFile(t, "bird.conf", "192.168.1.0", "10.99.0.0", "192.168.1.1", "10.99.0.253", "10.44.1.0/24+", "", "fd44:1::/64+", "")
	frr = routerFile(t, "frr.conf", "192.168.1.12", "10.99.0.2", "192.168.1.1", "10.99.0.253")
	ownSubnets := regexp.MustCompile(`.*(10\.44\.2\.0|fd44:2::)/.*\n`)
	return bird, ownSubnets.ReplaceAllString(frr, "")
}

// originate makes an FRR router of AS 65000 announce prefixes.
func (s *speaker) originate(t *testing.T, prefixes ...string) {
	t.Helper()
	commands := []string{"configure", "router bgp 65000"}
	for _, prefix := range prefixes {
		family := "ipv4"
		if strings.Contains(prefix, ":") {
			family = "ipv6"
		}
		commands = append(commands, "address-family "+family+" unicast", "network "+prefix, "exit-address-family")
	}
	if out, err := s.query(commands...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// receives waits until an FRR router has exactly these prefixes from a neighbor.
func (s *speaker) receives(t *testing.T, neighbor string, want ...string) {
	t.Helper()
	slices.Sort(want)
	waittest.For(t, "the routes from "+neighbor, func() error {
		var table struct{ Routes map[string]any } // Unmarshal adds the second family to the first.
		for _, family := range []string{"ipv4", "ipv6"} {
			out, err := s.query("show bgp " + family + " unicast neighbors " + neighbor + " routes json")
			if err != nil {
				return err
			}
			if err := json.Unmarshal([]byte(out), &table); err != nil {
				return err
			}
		}
		if have := slices.Sorted(maps.Keys(table.Routes)); !slices.Equal(have, want) {
			return fmt.Errorf("%v, want %v", have, want)
		}
		return nil
	})
}

// filters checks the filters of bird.conf and frr.conf in both directions. The router sends bad routes, and the hosts
// have networks that must not be announced.
func (s *routedSite) filters(t *testing.T) {
	router := s.peers[0]
	for i, e := range s.hosts {
		e.oursNetwork(t, "nat", "--subnet", "10.45.1.0/24", "--ipv6", "--subnet", "fd44:a::/64")
		e.oursNetwork(t, "internal", "--internal", "--subnet", "10.45.2.0/24", "--ipv6", "--subnet", "fd44:b::/64")
		e.oursNetwork(t, "stray", "-o", "mode=routed", "--subnet", "10.60.0.0/24", "--ipv6", "--subnet", "fd60::/64")
		e.oursNetwork(t, "shared", "-o", "mode=routed", "--subnet", "10.44.0.0/24", "--ipv6", "--subnet", "fd44::/64")
		e.run(t, "mixed", "--network", "nat")
		e.must(t, "network", "connect", "internal", "mixed")
		e.must(t, "network", "connect", "stray", "mixed")
		e.must(t, "network", "connect", "--ip", subnetOf(i, "10.44.0.1%d"), "--ip6", subnetOf(i, "fd44::1%d"), "shared", "mixed")
	}
	bad := []string{"0.0.0.0/0", "128.0.0.0/1", "10.0.0.0/8", "172.17.0.0/24", "192.168.1.128/25", "::/0", "fd00::/8", "2001:db8:1::/80"}
	insideOwn := [2][]string{{"10.44.1.128/25", "fd44:1::100/120"}, {"10.44.2.128/25", "fd44:2::100/120"}}
	router.originate(t, slices.Concat(bad, insideOwn[0], insideOwn[1])...)
	// A host that has these good routes has seen the bad ones.
	router.originate(t, "10.44.0.99/32", "fd44::99/128")
	for i, e := range s.hosts {
		e.routes(t, "10.44.0.99/32", "192.168.1.1")
		e.routes(t, "fd44::99/128", "2001:db8:1::1")
		learned := e.net(t, "ip", "route", "show", "table", "all", "proto", []string{"bird", "bgp"}[i])
		for _, prefix := range slices.Concat(bad, insideOwn[i], []string{"default"}) {
			if slices.Contains(strings.Fields(learned), prefix) {
				t.Errorf("%s accepted %s:\n%s", e.name, prefix, learned)
			}
		}
		router.receives(t, s.address(i),
			subnetOf(i, "10.44.%d.0/24"), subnetOf(i, "fd44:%d::/64"), subnetOf(i, "10.44.0.1%d/32"), subnetOf(i, "fd44::1%d/128"))
		router.says(t, "show bgp neighbors "+s.address(i), "remote router ID "+s.address(i))
	}
}

// checkBIRDPassesNothingOn applies the export filters to all of BIRD's routes. A single router cannot see a leak,
// because BIRD never returns a route to its sender. The containers 11 and 200 run on hosts a and b.
func (s *routedPair) checkBIRDPassesNothingOn(t *testing.T) {
	t.Helper()
	s.bird.says(t, "show route", "10.44.0.200/32")
	s.bird.says(t, "show route", "fd44::200/128")
	for f, version := range []string{"4", "6"} {
		out, err := s.bird.query("show route table master" + version + " filter out" + version)
		if err != nil || !strings.Contains(out, routedAddrs(11)[f]) || strings.Contains(out, routedAddrs(200)[f]) {
			t.Errorf("BIRD must export only its own containers (%v):\n%s", err, out)
		}
	}
}

// checkGracefulRestart kills BIRD and bgpd during traffic to the containers of checkAnycastRecipe.
func (s *routedPair) checkGracefulRestart(t *testing.T) {
	t.Helper()
	for i, e := range []*engine{s.a, s.b} {
		s.lossless(t, "mode=routed: BGP killed on host "+e.name, 21+i, func() {
			[]*speaker{s.bird, s.frr}[i].crash(t)
			// Once the router has learned of a withdrawal, the restart is over.
			e.must(t, "network", "disconnect", "vip", "any-"+e.name)
			s.router.routes(t, "10.45.0.80/32", [][]string{{routedAddrsB[0]}, nil}[i]...)
		})
	}
}
