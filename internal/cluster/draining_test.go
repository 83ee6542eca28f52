package cluster

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestDrainingContainerGetsNewConnectionsOnlyAsLastResort(t *testing.T) {
	table := tableAt("a", newClock())
	service, own := addr(200), addr(201)
	task := func(n int, draining bool) Endpoint {
		return Endpoint{MAC: mac(n), Addrs: []netip.Addr{addr(n)}, Timestamp: uint64(n), Service: service, Own: own, Draining: draining}
	}
	for _, c := range []struct {
		first, second bool
		want          string
	}{
		{false, false, "[10.0.0.1 10.0.0.2] [10.0.0.2]"},
		{true, false, "[10.0.0.2] [10.0.0.2]"},
		{false, true, "[10.0.0.1] [10.0.0.1]"},
		{true, true, "[10.0.0.1 10.0.0.2] [10.0.0.2]"},
	} {
		table.Set(advertise(0, 1, task(1, c.first), task(2, c.second)))
		v := table.View(1)
		if got := fmt.Sprint(v.Services[service], v.Services[own]); got != c.want {
			t.Errorf("%+v: new connections go to %s", c, got)
		}
		if len(v.Served) != 2 {
			t.Errorf("%+v: open connections reach only %v", c, v.Served)
		}
	}
}

func TestLostContainerKeepsItsEntryOnlyAsLastResort(t *testing.T) {
	table := tableAt("a", newClock())
	task := func(n int) Endpoint {
		return Endpoint{MAC: mac(n), Addrs: []netip.Addr{addr(n)}, Timestamp: uint64(n), Service: addr(200)}
	}
	table.Set(advertise(0, 1))
	dead := advertise(1, 1, task(2))
	dead.Version = 1
	table.Heard(dead.Host, dead.Name)
	if _, err := table.Merge(Report{Advertisement: dead}); err != nil {
		t.Fatal(err)
	}
	table.Unreachable(dead.Host)
	table.SetLost(1, addr(2), true)
	if _, served := table.View(1).Served[addr(2)]; !served {
		t.Error("the service's only container has no entry")
	}
	table.Set(advertise(0, 1, task(1)))
	if _, served := table.View(1).Served[addr(2)]; served {
		t.Error("the lost container keeps its connections beside its successor")
	}
}
