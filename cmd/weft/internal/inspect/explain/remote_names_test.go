package explain

import (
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
