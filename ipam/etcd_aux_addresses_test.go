package ipam

import (
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
)

const (
	auxPool = "space=blue,10.44.0.0/29"
	auxAddr = "10.44.0.5"
)

// auxHosts are hosts of one cluster whose networks, once they exist, have the auxiliary address auxAddr.
type auxHosts struct {
	t      *testing.T
	all    []*testHost
	exists [3]atomic.Bool
}

func newAuxHosts(t *testing.T, network string) *auxHosts {
	t.Helper()
	x := &auxHosts{t: t}
	m := newMemoryCluster()
	x.all = []*testHost{newHost(t, "alpha", m), newHost(t, "beta", m), newHost(t, "gamma", m)}
	for n, h := range x.all {
		h.hello = auxWaitTime
		h.more = func(c *testConfig) {
			c.NetworksWith = func(netip.Prefix) []string {
				if !x.exists[n].Load() {
					return nil
				}
				return []string{network}
			}
			c.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
				uses := map[string]string{}
				if x.exists[n].Load() {
					uses[auxAddr] = "any words"
				}
				return func(a netip.Addr) string { return uses[a.String()] }, false
			}
			c.Auxiliary = func(netip.Prefix) map[netip.Addr]bool {
				return map[netip.Addr]bool{netip.MustParseAddr(auxAddr): x.exists[n].Load()}
			}
		}
		h.restart()
	}
	return x
}

// create creates the network on a host, as the engine does.
func (x *auxHosts) create(n int) {
	h := x.all[n]
	h.do("pool local 10.44.0.0/29 space=blue")
	h.do("gw " + auxPool)
	if got := h.do("addr " + auxPool + " " + auxAddr); got != auxAddr+"/29" {
		x.t.Errorf("%s: %s", h.name, got)
	}
	x.exists[n].Store(true)
}

// remove removes the network on some hosts, as the engine does.
func (x *auxHosts) remove(hosts ...int) {
	for _, n := range hosts {
		x.exists[n].Store(false)
		x.expect(x.all[n].name + ": free P " + auxAddr + " -> ok\n" + x.all[n].name + ": unpool P -> ok")
	}
	synctest.Wait() // until the other hosts' watches have seen the released claims
}

func (x *auxHosts) expect(script string) {
	x.t.Helper()
	expect(x.t, x.all, strings.ReplaceAll(script, " P", " "+auxPool))
}

// marked waits until alpha's claim says that the address is auxiliary.
func (x *auxHosts) marked() {
	x.t.Helper()
	waittest.Until(x.t, "alpha's claim", func() bool {
		r, err := x.all[0].shared.Get(x.t.Context(), "space/blue/addr/10.44.0.0/29/"+auxAddr)
		h := etcdclaims.Decode(r)
		return err == nil && h.Kind == allocator.Auxiliary && h.Name == "alpha"
	})
}

// All hosts create a network with the same --aux-address. No container gets the address, whichever host leaves.
func TestSharedSpaceNeverAssignsAuxiliaryAddress(t *testing.T) {
	t.Parallel()
	const refused = `
		alpha: addr P 10.44.0.5 -> error: …
		beta: addr P 10.44.0.5 -> error: …
		beta: addr P 10.44.0.5 for web -> error: …`
	t.Run("one after the other", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			x := newAuxHosts(t, localID)
			x.create(0)
			x.create(1)
			x.expect(refused + `
				alpha: restart
				beta: restart` + refused)
			x.remove(1)
			x.marked()
			x.create(1)
			x.remove(0)
			x.expect(`
				beta: addr P 10.44.0.5 -> error: …is in use…
				beta: restart
				beta: addr P 10.44.0.5 for web -> error: …is in use…
				beta: addr P -> 10.44.0.2/29
				beta: addr P -> 10.44.0.3/29
				beta: addr P -> 10.44.0.4/29
				beta: addr P -> 10.44.0.6/29
				beta: addr P -> error: no free address…`)
			x.create(2)
			x.remove(2, 1)
			nothingLeft(t, x.all)
		})
	})
	t.Run("a swarm's node repeats its requests after a crash", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			x := newAuxHosts(t, swarmID)
			x.create(0)
			x.create(1)
			for n := range 2 {
				x.all[n].restart()
				x.create(n)
			}
			x.expect(refused)
			x.remove(0)
			x.expect("beta: addr P 10.44.0.5 -> error: …is in use…")
			x.remove(1)
			nothingLeft(t, x.all)
		})
	})
	t.Run("at once", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			x := newAuxHosts(t, localID)
			var g sync.WaitGroup
			for n := range x.all {
				g.Go(func() { x.create(n) })
			}
			g.Wait()
			x.expect(refused)
			x.remove(0, 1, 2)
			nothingLeft(t, x.all)
		})
	})
	t.Run("a container has it", func(t *testing.T) { // on another driver's network, a container's request looks like an auxiliary one
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			x := newAuxHosts(t, localID)
			x.expect(`
				alpha: pool local 10.44.0.0/29 space=blue -> P
				alpha: addr P 10.44.0.5 -> 10.44.0.5/29
				beta: pool local 10.44.0.0/29 space=blue -> P
				beta: addr P 10.44.0.5 -> error: …is held by host alpha…`)
		})
	})
	t.Run("the claim was lost", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			x := newAuxHosts(t, localID)
			x.create(0)
			x.marked()
			s := x.all[0].shared
			r, err := s.Get(t.Context(), "space/blue/addr/10.44.0.0/29/"+auxAddr)
			if err == nil {
				err = s.Remove(t.Context(), r)
			}
			if err != nil {
				t.Fatal(err)
			}
			x.marked()
		})
	})
}
