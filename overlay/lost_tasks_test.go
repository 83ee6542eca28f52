package overlay

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

func TestConnectionsEndOnlyIfHostIsUnreachableAndTaskIsUnlisted(t *testing.T) {
	addr := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 44, 1, last}) }
	local, remote, service := addr(2), addr(3), addr(9)
	const endpointID = "0123456789abcdef"
	successor := map[string]Task{endpointID: {Service: service, Addr: local}}
	both := map[string]Task{endpointID: successor[endpointID], "remote": {Service: service, Addr: remote}}
	const long = 40 * time.Second
	for name, c := range map[string]struct {
		outage    time.Duration
		listed    map[string]Task
		err       error
		forgotten bool
		wantReset bool
	}{
		"the node is dead":         {outage: long, listed: successor, wantReset: true},
		"the node is removed soon": {outage: 7 * time.Second, listed: both, forgotten: true, wantReset: true},
		"only the plugin is down":  {outage: long, listed: both},
		"the outage is short":      {outage: minOutage - time.Second, listed: successor},
		"the host is reachable":    {listed: successor},
		"the engine lists nothing": {outage: long},
		"the engine fails":         {outage: long, listed: successor, err: errors.New("busy")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				faultAt := time.Now().Add(10 * time.Minute) // by then, the polls for local tasks have ended
				b := newFakeHost(t)
				b.tasks = func(context.Context, string) (map[string]Task, error) {
					if time.Now().Before(faultAt) {
						return both, nil
					}
					return c.listed, c.err
				}
				b.start(JoinConfig{})
				var rounds, keepalives atomic.Int32
				open := []Connection{{Client: netip.AddrPortFrom(local, 40000), Service: netip.AddrPortFrom(service, 80)}}
				b.c.c.SendTCPKeepalives = func(_ datapath.ServicePort, to datapath.MAC, connections []Connection) error {
					if to != mac(2) || !slices.Equal(connections, open) {
						t.Errorf("keepalives to %s on %v", to, connections)
					}
					keepalives.Add(1)
					return nil
				}
				b.c.c.TCPConnections = func(_ context.Context, p datapath.ServicePort, tasks map[netip.Addr]bool) ([]Connection, error) {
					if !c.wantReset || p.Addr != local || len(tasks) != 1 || !tasks[remote] {
						t.Errorf("a search at %s for the tasks %v", p.Addr, tasks)
					}
					if rounds.Add(1) == 1 {
						return open, nil
					}
					return nil, nil
				}
				n := testNetwork(4242)
				if err := b.c.Admit(t.Context(), &n); err != nil {
					t.Fatal(err)
				}
				b.c.Publish(n, []record.Endpoint{{ID: endpointID, MAC: mac(2), Timestamp: 1, Addrs: []netip.Prefix{netip.PrefixFrom(local, 16)}}})
				other := b.c.table.Reports()[0].Advertisement
				other.Host, other.Name, other.VTEP = "other", "other", vtep(1)
				other.Endpoints = []cluster.Endpoint{{MAC: mac(3), Timestamp: 1, Addrs: []netip.Addr{remote}, Service: service}}
				b.c.table.Heard(other.Host, other.Name)
				if _, err := b.c.table.Merge(cluster.Report{Advertisement: other}); err != nil {
					t.Fatal(err)
				}
				hasEntry := func() bool {
					return slices.ContainsFunc(b.c.Remote(n).ServiceEntries, func(e datapath.ServiceEntry) bool { return e.Addr == remote })
				}
				b.run()
				time.Sleep(time.Until(faultAt))

				if c.outage > 0 {
					b.c.table.Unreachable(other.Host)
					time.Sleep(c.outage)
				}
				if c.forgotten {
					b.c.table.Forget(other.Host)
				}
				if hasEntry() == c.wantReset {
					t.Errorf("the task has its entry: %t", hasEntry())
				}
				b.c.table.Heard(other.Host, other.Name)
				time.Sleep(long)
				if !c.forgotten && !hasEntry() {
					t.Error("the task of a reachable host has no entry")
				}
				if c.wantReset && keepalives.Load() != keepaliveCount {
					t.Errorf("%d keepalives, want %d", keepalives.Load(), keepaliveCount)
				}
				if c.wantReset && rounds.Load() != 2 {
					t.Errorf("%d searches, want them to end with the second, which finds no connection", rounds.Load())
				}
			})
		})
	}
}

func TestKeepalivesOutlastLongOutageAndErrorsOfOtherEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addr := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 44, 1, last}) }
		b := newFakeHost(t)
		b.tasks = func(context.Context, string) (map[string]Task, error) { return map[string]Task{}, nil }
		b.start(JoinConfig{})
		searches, keepalives := 0, 0
		b.c.c.TCPConnections = func(_ context.Context, p datapath.ServicePort, _ map[netip.Addr]bool) ([]Connection, error) {
			if p.Addr == addr(3) {
				return nil, errors.New("busy")
			}
			searches++
			return []Connection{{Client: netip.AddrPortFrom(p.Addr, 40000)}}, nil
		}
		b.c.c.SendTCPKeepalives = func(datapath.ServicePort, datapath.MAC, []Connection) error {
			keepalives++
			return nil
		}
		n := &network{rec: testNetwork(4242), endpoints: map[string]record.Endpoint{}}
		if err := b.c.Admit(t.Context(), &n.rec); err != nil {
			t.Fatal(err)
		}
		for id, last := range map[string]byte{"0123456789abcdef": 2, "fedcba9876543210": 3} {
			n.endpoints[id] = record.Endpoint{ID: id, Addrs: []netip.Prefix{netip.PrefixFrom(addr(last), 16)}}
		}
		n.lost = lostTasks{suspects: map[netip.Addr]time.Time{addr(4): time.Now().Add(-time.Hour)}, keepalives: map[Connection]int{}}
		const want = 10
		failures := 0
		for range int(want * slowSearchInterval / lostTasksInterval) {
			if b.c.checkLostTasks(t.Context(), n) != nil {
				failures++
			}
			time.Sleep(lostTasksInterval)
		}
		if searches != want || failures != want || keepalives != want*keepaliveCount {
			t.Errorf("%d searches, %d failures and %d keepalives in %d minutes", searches, failures, keepalives, want)
		}
	})
}
