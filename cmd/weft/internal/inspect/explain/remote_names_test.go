package explain

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestRemoteNameLeadsToAddressAndNamesItsHosts(t *testing.T) {
	db := func(host, addr string) matrix.Member {
		return matrix.Member{Names: []string{"db", "10.9.9.9"}, Host: host, Addrs: []netip.Addr{netip.MustParseAddr(addr)}}
	}
	one, two, off := db("One", "10.1.0.1"), db("two\nDo: x", "10.1.0.2"), db("off", "10.1.0.3")
	off.Unreachable = true
	var host hoststatus.Host
	host.Networks = []status.Network{{ID: "blue", Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}}}}
	for name, c := range map[string]struct {
		to, local, addr, note string
		members               []matrix.Member
	}{
		"one host":           {to: "DB", members: []matrix.Member{one}, addr: "10.1.0.1"},
		"two hosts":          {to: "db", members: []matrix.Member{one, two}, addr: "10.1.0.1", note: "on One (10.1.0.1) and on two?Do:?x (10.1.0.2)"},
		"qualified":          {to: "db.one", members: []matrix.Member{two, one}, addr: "10.1.0.1"},
		"one is unreachable": {to: "db", members: []matrix.Member{off, one}, addr: "10.1.0.1"},
		"only unreachable":   {to: "db", members: []matrix.Member{off}, addr: "10.1.0.3"},
		"also here":          {to: "db", local: "running", members: []matrix.Member{one}, note: "on this host and on One"},
		"stopped here":       {to: "db", local: "exited", members: []matrix.Member{one}, addr: "10.1.0.1"},
		"address as a name":  {to: "10.9.9.9", members: []matrix.Member{one}},
		"another subnet":     {to: "db", members: []matrix.Member{db("far", "192.0.2.1"), one}, addr: "10.1.0.1"},
		"address taken over": {to: "db", members: []matrix.Member{off, {Host: "one", Addrs: off.Addrs}}},
		"another network":    {to: "db"},
	} {
		src := Sources{
			Engine:   &engine.Engine{},
			Hosts:    []hoststatus.Host{host},
			Policies: []matrix.Network{{ID: "red", VNI: 1, Members: []matrix.Member{two}}, {ID: "blue", VNI: 2, Members: c.members}},
		}
		local := engine.Container{Name: "db"}
		local.State.Status = c.local
		src.Engine.Containers = []engine.Container{{Name: "app", Endpoints: endpointOn("blue")}, local}
		q := Question{From: "app", To: c.to}
		want, _ := netip.ParseAddr(c.addr)
		if got := src.remoteAddress(q); got != want {
			t.Errorf("%s: address %s, want %s", name, got, want)
		}
		if note := src.duplicateNameNote(q); !strings.Contains(note, c.note) || c.note == "" && note != "" {
			t.Errorf("%s: note %q, want %q", name, note, c.note)
		}
	}
}

func TestAmbiguousNameListsAllReplicas(t *testing.T) {
	e := &engine.Engine{Containers: []engine.Container{{Name: "db-1", Service: "db"}, {Name: "db-2", Service: "db"}, {Name: "db-3", Service: "db"}}}
	_, _, err := resolveSide(e, "db")
	wantText(t, fmt.Sprint(err), "stands for db-1 and db-2 and db-3;")
}

func TestUnknownNameIsBlamedOnSocketOnlyOfHostsWithoutAliases(t *testing.T) {
	withAlias := matrix.Member{Host: "host2", Names: []string{"shop-web-1", "web"}}
	plain := func(host string) matrix.Member { return matrix.Member{Host: host, Names: []string{"cache"}} }
	for name, c := range map[string]struct {
		to      string
		members []matrix.Member
		advice  string
	}{
		"no other container":    {"db", []matrix.Member{plain("")}, ""},
		"all hosts have it":     {"db", []matrix.Member{plain("host2"), withAlias}, ""},
		"one host may lack it":  {"db", []matrix.Member{withAlias, plain("host3"), plain("host3")}, "; on host3, run weft install --docker-socket"},
		"the network is a part": {"db.blue", []matrix.Member{withAlias}, "; on each host, run weft install --docker-socket"},
	} {
		l := lookup{
			name: c.to, sender: &engine.Container{Endpoints: []engine.Endpoint{{NetworkName: "blue"}}},
			networks: []status.Network{{ID: "n1", Mode: "overlay", Options: map[string]string{"dns": "true"}}},
		}
		l.facts.policies = []matrix.Network{{ID: "n1", Members: c.members}}
		hint := l.aliasHint()
		if !strings.Contains(hint, "no host runs a container that is known as "+c.to) ||
			!strings.Contains(hint, c.advice) || c.advice == "" && strings.Contains(hint, "socket") {
			t.Errorf("%s: %s", name, hint)
		}
	}
}
