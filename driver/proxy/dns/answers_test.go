package dns

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/datapath"
)

// containers is a fake Directory that holds addresses by network and container. Names double as IDs.
type containers map[string]map[string]string

func (c containers) ContainerAt(n record.Network, a netip.Addr) (string, bool) {
	name := c.NameOf(n, a)
	return name, name != ""
}

func (c containers) NetworkName(n record.Network, container string) (string, bool) {
	return n.ID, c[n.ID][container] != ""
}

func (c containers) AddressesOf(n record.Network, name string) []netip.Addr {
	if a := c[n.ID][name]; a != "" {
		return []netip.Addr{netip.MustParseAddr(a)}
	}
	return nil
}

func (c containers) NameOf(n record.Network, a netip.Addr) string {
	for name, has := range c[n.ID] {
		if has == a.String() {
			return name
		}
	}
	return ""
}

func open(t *testing.T, s *Server, id, gateway, names string, egress record.Egress) zone {
	t.Helper()
	n, err := record.ParseNetworkOptions(map[string]any{"com.docker.network.generic": map[string]any{"names": names}}, []string{"bridge"}, "bridge")
	if err != nil {
		t.Fatal(err)
	}
	g := netip.MustParsePrefix(gateway)
	n.ID, n.Subnets, n.Options.Egress = id, []record.Subnet{{Pool: g.Masked(), Gateway: g}}, egress
	s.Open(n, datapath.Bridge{Name: "br", Addrs: []netip.Prefix{g}})
	return s.all()[slices.IndexFunc(s.all(), func(z zone) bool { return z.rec.ID == id })]
}

func newServer() *Server {
	all := containers{"front": {"web": "10.1.0.2", "guest": "10.1.0.3"}, "back": {"web": "10.2.0.2", "db": "10.2.0.3"}}
	return New(Config{
		Host:      netip.MustParseAddrPort("127.1.1.1:153"),
		Directory: func(record.Network) Directory { return all },
		Groups: func(network string, a netip.Addr) []string {
			return []string{all.NameOf(record.Network{ID: network}, a)}
		},
		Attached: func(network string, a netip.Addr, other string) bool {
			return all[other][all.NameOf(record.Network{ID: network}, a)] != ""
		},
	})
}

func TestClientsResolveOnlyNamesOfTheirNetworks(t *testing.T) {
	s := newServer()
	const names = "*.shop.test=web,guest.shop.test=guest,*.old.shop.test=gone,*.example.com=web"
	front := s.forContainers(open(t, s, "front", "10.1.0.1/24", names, record.EgressDriver))
	open(t, s, "back", "10.2.0.1/24", "*.db.shop.test=db", record.EgressNone)
	web, guest, db := netip.MustParseAddr("10.1.0.2"), netip.MustParseAddr("10.1.0.3"), netip.MustParseAddr("10.2.0.3")
	const no = "[] false"
	for name, want := range map[string][3]string{ // want has the results for the clients web, guest and the host
		"web":                {"[10.1.0.2] true", "[10.1.0.2] true", no},
		"db":                 {"[10.2.0.3] true", no, no},
		"db.back":            {"[10.2.0.3] true", no, "[10.2.0.3] true"},
		"db.back.internal":   {"[10.2.0.3] true", no, "[10.2.0.3] true"},
		"db.front":           {no, no, no},
		"a.b.shop.test":      {"[10.1.0.2] true", "[10.1.0.2] true", "[10.1.0.2] true"},
		"shop.test":          {no, no, no},
		"myshop.test":        {no, no, no},
		"guest.shop.test":    {"[10.1.0.3] true", "[10.1.0.3] true", "[10.1.0.3] true"},
		"a.db.shop.test":     {"[10.2.0.3] true", "[10.1.0.2] true", "[10.2.0.3] true"},
		"www.old.shop.test":  {"[] true", "[] true", "[] true"},
		"www.example.com":    {"[10.1.0.2] true", "[10.1.0.2] true", no},
		"www.elsewhere.test": {no, no, no},

		"weft-probe-0123abcd.back":      {no, no, "[127.1.1.1] true"},
		"weft-probe-0123abcd.shop.test": {"[10.1.0.2] true", "[10.1.0.2] true", "[127.1.1.1] true"},
	} {
		got := [3]string{fmt.Sprintln(front.Find(name, web)), fmt.Sprintln(front.Find(name, guest)), fmt.Sprintln(s.forHost().Find(name, netip.Addr{}))}
		for i := range got {
			if got[i] != want[i]+"\n" {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
	}
	if name, _ := front.Name(db, web); name != "db.back" {
		t.Errorf("reverse lookup: %q", name)
	}
	if _, ok := front.Name(db, guest); ok {
		t.Error("a container learns a name on another network")
	}
	if !front.Blocked("db.back", db) || front.Blocked("db.back", netip.MustParseAddr("192.0.2.1")) {
		t.Error("only weft's own answers must be blocked when the host's resolver returns them")
	}
	if !front.Permits(web) || front.Permits(db) || s.forHost().Permits(web) {
		t.Error("the wrong clients are answered")
	}
}

// A recreated network, which may be internal this time, gets a new resolver.
func TestRecreatedNetworkGetsNewResolver(t *testing.T) {
	s := newServer()
	for egress, forwards := range map[record.Egress]bool{record.EgressDriver: true, record.EgressEngine: true, record.EgressNone: false, "group:vpn": false} {
		id := string(egress)
		open(t, s, id, "10.1.0.1/24", "a.test=web", egress)
		all := s.listeners()
		c, ok := all[listener{id, netip.MustParseAddrPort("10.1.0.1:153")}]
		if len(all) != 2 || !ok || c.Forwards(netip.MustParseAddr("10.1.0.2")) != forwards || all[listener{at: s.c.Host}].Forwards != nil {
			t.Errorf("egress=%s: %d listeners, want forwarding %t", egress, len(all), forwards)
		}
		s.Close(id)
		if len(s.listeners()) > 0 {
			t.Error("a listener stays without a network")
		}
	}
}

// withoutIDs is a Directory of a plugin that lacks the engine's socket.
type withoutIDs struct{ Directory }

func (withoutIDs) ContainerAt(record.Network, netip.Addr) (string, bool) { return "", true }

func TestNamesOfSecondNetworkNeedNoContainerID(t *testing.T) {
	s := newServer()
	front := open(t, s, "front", "10.1.0.1/24", "a.test=web", record.EgressDriver)
	front.Directory = withoutIDs{front.Directory}
	open(t, s, "back", "10.2.0.1/24", "b.test=db", record.EgressNone)
	for client, want := range map[string]bool{"10.1.0.2": true, "10.1.0.3": false} {
		if _, found := s.forContainers(front).Find("db", netip.MustParseAddr(client)); found != want {
			t.Errorf("%s finds db: %t, want %t", client, found, want)
		}
	}
}

func TestResolverForwardsOnlyForContainersWhoseDNSIsOpen(t *testing.T) {
	s := newServer()
	z := open(t, s, "front", "10.1.0.1/24", "a.test=web", record.EgressDriver)
	running := s.forContainers(z)
	for text, want := range map[string][2]bool{
		"egress_policy=none": {false, false}, "deny guest -> any": {true, false}, "deny guest -> internet": {true, true},
	} {
		var err error
		if z.rec.Options.Policy, err = policy.Parse(text); err != nil {
			t.Fatal(err)
		}
		s.replace("front", z)
		web, guest := netip.MustParseAddr("10.1.0.2"), netip.MustParseAddr("10.1.0.3")
		if got := [2]bool{running.Forwards(web), running.Forwards(guest)}; got != want {
			t.Errorf("%s: forwards for web and guest: %v, want %v", text, got, want)
		}
	}
}

// A resolver at the gateway would forward the queries for names that egress_allow lacks.
func TestNetworkWithEgressAllowGetsNoResolverAtItsGateway(t *testing.T) {
	s := newServer()
	z := open(t, s, "front", "10.1.0.1/24", "a.test=web", record.EgressDriver)
	z.rec.Options.EgressAllow = allowlist.List{{Name: "site.example"}}
	s.replace("front", z)
	if all := s.listeners(); len(all) != 1 || all[listener{at: s.c.Host}].Find == nil {
		t.Errorf("listeners: %v", all)
	}
	if list, _ := s.Find(z.rec, "guest", netip.MustParseAddr("10.1.0.2")); fmt.Sprint(list) != "[10.1.0.3]" {
		t.Errorf("the egress proxy finds guest at %v", list)
	}
}

func TestClientOnNetworkWithoutDNSFindsNamesOfItsOtherNetworks(t *testing.T) {
	s := newServer()
	open(t, s, "back", "10.2.0.1/24", "b.test=db", record.EgressNone)
	front := record.Network{ID: "front"}
	for client, want := range map[string]string{"10.1.0.2": "[10.2.0.3] db.back", "10.1.0.3": "[] ", "10.1.0.9": "[] "} {
		from := netip.MustParseAddr(client)
		list, _ := s.Find(front, "db", from)
		if got := fmt.Sprint(list, " ", s.Reverse(front, netip.MustParseAddr("10.2.0.3"), from)); got != want {
			t.Errorf("%s finds %q, want %q", client, got, want)
		}
		if list, ok := s.Find(front, "guest", from); ok {
			t.Errorf("%s finds %v on a network without dns=true", client, list)
		}
	}
}
