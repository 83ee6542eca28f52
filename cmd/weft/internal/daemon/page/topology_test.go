package page

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"unicode"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// Each warning of the status appears on the host, network or endpoint that it is about.
func TestFindingsMarkTheAffectedTopologyItems(t *testing.T) {
	s := shop()
	s.Networks[2].Warning = "parent eth0 is down"
	p := draw("alpha", s.Host, s.reports, s.docker)
	got := map[string]State{}
	for _, h := range p.Hosts {
		got[h.Name] = h.State
	}
	for _, n := range p.Networks {
		got[n.Host+" "+n.Subnets] = n.State
	}
	for _, e := range p.Endpoints {
		got[e.Host+" "+e.Addresses[0].String()] = e.State
	}
	for name, want := range map[string]State{
		"alpha": OK, "beta": OK, "gamma": Unreachable,
		"here 10.44.0.0/16": OK, "here 192.168.1.0/24": Drifted, "host id-gamma 10.44.0.0/16": Unreachable,
		"here 10.44.0.2": OK, "here 10.44.0.5": Conflict, "host id-beta 10.44.0.5": Conflict, "host id-beta 10.44.2.10": OK,
		"here 172.20.0.3": Stopped, "here 192.168.1.2": Drifted, "host id-gamma 10.44.3.10": Unreachable,
	} {
		if got[name] != want {
			t.Errorf("%s: %q, want %q", name, got[name], want)
		}
	}
	if p.Endpoints[9].Name != "web2" {
		t.Errorf("a container on another host has the name %q", p.Endpoints[9].Name)
	}
}

// A port of `weft publish` is listed like a port of -p.
func TestTopologyListsPortsOfWeftPublish(t *testing.T) {
	s := newSite()
	s.network("bridge", "172.20.0.0/24", 0, "web")
	e := s.Endpoints[0]
	s.Endpoints[0] = status.OfEndpoint(record.Endpoint{ID: e.ID, Network: e.Network, Addrs: e.Addrs, Ports: []record.PublishedPort{
		{Proto: datapath.TCP, Host: netip.MustParseAddrPort("0.0.0.0:8080"), Container: netip.MustParseAddrPort("172.20.0.2:80"), Added: true},
	}}, e.Link, false)
	if got := fmt.Sprint(draw("alpha", s.Host, nil, s.docker).Endpoints[0].Facts); !strings.Contains(got, "published 0.0.0.0:8080->80/tcp") {
		t.Errorf("the container's facts are %s", got)
	}
}

func TestTopologyShowsDrainedEndpoint(t *testing.T) {
	s := newSite()
	s.network("routed", "172.20.0.0/24", 0, "web")
	s.Endpoints[0].Announcement = record.Drained
	if got := fmt.Sprint(draw("alpha", s.Host, nil, s.docker).Endpoints[0].Facts); !strings.Contains(got, "route drained") {
		t.Errorf("the container's facts are %s", got)
	}
}

// If several hosts have the same name, as is common with cloud images, only the unreachable host is drawn as
// unreachable.
func TestHostsWithSameNameKeepSeparateStates(t *testing.T) {
	s := newSite()
	s.network("overlay", "10.44.0.0/16", 4242, "web")
	s.other("one", 2, 1)
	s.other("two", 3, 1).Unreachable = created
	for i := range s.Cluster.Peers {
		s.Cluster.Peers[i].Name = "debian"
	}
	got := ""
	for _, h := range draw("debian", s.Host, s.reports, s.docker).Hosts {
		got += h.ID + " " + string(h.State) + "\n"
	}
	if want := "here ok\nhost id-one ok\nhost id-two unreachable\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// Remote hosts advertise as many endpoints as a cluster allows, all with one conflicting address. The topology stays
// small, shows a part of each host, and says how much is omitted.
func TestTopologyLimitsRemoteEndpoints(t *testing.T) {
	s := newSite()
	const hosts, endpoints = 64, 1022
	for h := range hosts {
		s.other(fmt.Sprint("node", h), 2, 0)
		a := &s.reports[h].Advertisement
		for i := range endpoints {
			a.Endpoints = append(a.Endpoints, cluster.Endpoint{
				MAC: datapath.MAC{2, 0, byte(h), 0, byte(i >> 8), byte(i)}, Addrs: []netip.Addr{netip.MustParseAddr("10.44.0.9")},
			})
		}
	}
	for range 100 {
		s.Cluster.Disputes = append(s.Cluster.Disputes, cluster.Conflict{ID: "10.44.0.9", Reason: "10.44.0.9 is claimed by all"})
	}
	p := draw("alpha", s.Host, s.reports, s.docker)
	all := len(p.Networks) + len(p.Endpoints)
	if len(p.Networks) != hosts || all > maxRemoteItems+hosts || all+p.LeftOut != hosts*(1+endpoints) {
		t.Errorf("%d networks, %d endpoints, %d left out", len(p.Networks), len(p.Endpoints), p.LeftOut)
	}
	if facts := fmt.Sprint(p.Hosts[1].Facts); !strings.Contains(facts, "[networks and endpoints not shown 866]") {
		t.Errorf("the host's facts: %s", facts)
	}
	if b, err := json.Marshal(p); err != nil || len(b) > 5<<20 {
		t.Errorf("%d bytes, %v", len(b), err)
	}
}

// A plugin that has failed still serves the page, which shows the error.
func TestTopologyShowsPluginFailure(t *testing.T) {
	h := hoststatus.Empty()
	h.Phase, h.Error = hoststatus.Failed, "open store weft.db: damaged"
	p := draw("alpha", h, nil, listing.Inventory{})
	if len(p.Findings) != 1 || p.Hosts[0].State != Drifted || !strings.Contains(p.Hosts[0].Why[0], h.Error) {
		t.Errorf("%+v, %+v", p.Findings, p.Hosts[0])
	}
}

const evil = "<img src=x onerror=alert(1)>\x1b[2J\u009b31m\u202egnp\n$(reboot)"

// hostile returns a cluster with markup and terminal escapes in every untrusted text.
func hostile() *site {
	s := shop()
	s.Pools[0].Names[0].Name = evil
	s.Pools[0].Names = append(s.Pools[0].Names, poolstatus.Name{Name: evil, Address: s.reports[0].Advertisement.Endpoints[1].Addrs[0], Held: true, Host: evil})
	s.Cluster.Peers[0].Name, s.reports[0].Advertisement.Name = evil, evil
	s.Cluster.Disputes = append(s.Cluster.Disputes, cluster.Conflict{ID: evil, Reason: evil, Remedy: evil})
	s.Networks[0].Warning, s.Drift.Error = evil, evil
	s.Networks[0].Options = map[string]string{evil: evil}
	s.Networks[2].Link = evil
	s.docker.Networks = map[string]string{s.Networks[1].ID: evil}
	s.reports[0].Advertisement.Endpoints[2].Names = []string{evil}
	s.Endpoints[0].LeftOut = []string{evil}
	s.Endpoints[1].Ports = []status.Port{{Proto: evil, Host: "0.0.0.0:80"}}
	return s
}

func TestTopologyHasNoTerminalControlCharacters(t *testing.T) {
	s := hostile()
	checkPrintable(t, draw(evil, s.Host, s.reports, s.docker))
}

// checkPrintable fails the test unless the JSON form of a value has hostile texts, and none that controls a terminal.
func checkPrintable(t *testing.T, value any) {
	t.Helper()
	b, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		t.Fatal(err)
	}
	seen := 0
	var walk func(v any)
	walk = func(v any) {
		switch v := v.(type) {
		case string:
			if strings.Contains(v, "onerror") {
				seen++
			}
			if strings.ContainsFunc(v, func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Errorf("%q can control a terminal", v)
			}
		case []any:
			for _, e := range v {
				walk(e)
			}
		case map[string]any:
			for _, e := range v {
				walk(e)
			}
		}
	}
	walk(v)
	if seen < 10 {
		t.Errorf("%d texts from elsewhere", seen)
	}
}
