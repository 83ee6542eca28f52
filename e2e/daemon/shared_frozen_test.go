//go:build e2e

package daemon

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// frozenTime is how long a host is frozen. With WEFT_SOAK it is a minute, so that every time limit is exceeded.
func frozenTime() time.Duration {
	if os.Getenv("WEFT_SOAK") != "" {
		return time.Minute
	}
	return 8 * time.Second
}

const frozenPool = "space=blue,10.44.0.0/22"

// sharedPoolHost is a host that assigns addresses of a shared pool.
type sharedPoolHost struct {
	*servetest.Plugin
	name string
}

// newSharedPoolHost starts a plugin in its own namespace. etcd, which is on the loopback of the test's
// namespace, is reachable there at 127.0.0.1:2379.
func newSharedPoolHost(t *testing.T, name, etcd string) *sharedPoolHost {
	t.Helper()
	ns, dir := netnstest.New(t), t.TempDir()
	servetest.Forward(t, ns, "127.0.0.1:2379", etcd)
	s := &sharedPoolHost{Plugin: servetest.StartIn(t, ns, dir, "STORE=etcd://127.0.0.1:2379"), name: name}
	waittest.For(t, name+" gets the pool", func() error {
		status, m := s.Call(t, "IpamDriver.RequestPool",
			`{"AddressSpace":"weft-local","Pool":"10.44.0.0/22","SubPool":"","Options":{"space":"blue"},"V6":false}`)
		if status != http.StatusOK || m["PoolID"] != frozenPool {
			return fmt.Errorf("%v", m)
		}
		return nil
	})
	return s
}

// call makes an IPAM call. answered is false if no response came, as happens to an engine on a frozen host.
func (s *sharedPoolHost) call(method, address string) (text string, answered bool) {
	status, m, err := s.Post("IpamDriver."+method, fmt.Sprintf(`{"PoolID":%q,"Address":%q,"Options":null}`, frozenPool, address))
	if err != nil {
		return "", false
	}
	if status != http.StatusOK {
		return fmt.Sprint(m["Error"]), true
	}
	return fmt.Sprint(m["Address"]), true
}

// TestContainerKeepsAddressOnAnotherHost simulates engines of version 29 on two hosts that share a pool: a container
// that is recreated on the other host keeps its address.
func TestContainerKeepsAddressOnAnotherHost(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, etcdtest.Config{})
	endpoint := strings.TrimPrefix(etcd.Endpoints, "etcd://")
	alpha, beta := newSharedPoolHost(t, "alpha", endpoint), newSharedPoolHost(t, "beta", endpoint)
	request := func(s *sharedPoolHost, name string) string {
		t.Helper()
		m := s.Must(t, "IpamDriver.RequestAddress",
			fmt.Sprintf(`{"PoolID":%q,"Address":"","Options":{"com.docker.network.endpoint.name":%q}}`, frozenPool, name))
		return fmt.Sprint(m["Address"])
	}
	release := func(s *sharedPoolHost, address string) {
		t.Helper()
		s.Must(t, "IpamDriver.ReleaseAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, frozenPool, strings.TrimSuffix(address, "/22")))
	}
	// free waits until a host knows that nobody has db's address. In practice, too, a container
	// is recreated on another host some milliseconds later.
	free := func(s *sharedPoolHost) {
		t.Helper()
		waittest.Until(t, s.name+" hears that db is gone", func() bool {
			return slices.ContainsFunc(statusOf(t, s.Plugin).Pools[0].Names, func(n poolstatus.Name) bool { return n.Name == "db" && !n.Held })
		})
	}
	db := request(alpha, "db")
	release(alpha, db)
	free(beta)
	if got := request(beta, "db"); got != db {
		t.Errorf("made again on another host it has %s, had %s", got, db)
	}
	second := request(alpha, "db")
	if second == db {
		t.Errorf("two containers have %s", db)
	}
	alpha.AwaitLog(t, "is kept for db, but another container of that name has it")
	release(alpha, second)
	release(beta, db)
	free(alpha)
	if got := request(alpha, "db"); got != db {
		t.Errorf("made again on the first host it has %s, had %s", got, db)
	}

	// A reservation on one host applies on the other, including the MAC address.
	if _, out, errs := alpha.Weft(t, "address", "reserve", "--space", "blue", "mail", "10.44.0.77",
		"02:00:00:00:00:77"); !strings.Contains(out, "is reserved for mail") {
		t.Fatal(out, errs)
	}
	waittest.Until(t, "beta hears of the reservation", func() bool {
		return slices.ContainsFunc(statusOf(t, beta.Plugin).Pools[0].Names, func(n poolstatus.Name) bool { return n.Name == "mail" })
	})
	if got := request(beta, "mail"); got != "10.44.0.77/22" {
		t.Errorf("by reservation: %s", got)
	}
	beta.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":{}},`+
		`"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.44.0.0/22","Gateway":"10.44.0.1/22"}],"IPv6Data":[]}`)
	m := beta.Must(t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(
		`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":"10.44.0.77/22","AddressIPv6":"","MacAddress":""},"Options":{}}`,
		netID, strings.Repeat("e", 64)))
	if mac := m["Interface"].(map[string]any)["MacAddress"]; mac != "02:00:00:00:00:77" {
		t.Errorf("its MAC address is %v", mac)
	}
	_, out, _ := beta.Weft(t, "status", "pools")
	for _, line := range []string{"db .* in use on ", "mail +10.44.0.77 +02:00:00:00:00:77 .* reserved, in use\n"} {
		if !regexp.MustCompile(line).MatchString(out) {
			t.Errorf("status lacks %q:\n%s", line, out)
		}
	}
}

// TestFrozenHostCausesNoDuplicateAddresses has two hosts that assign addresses of one pool. One of them is frozen in
// the middle of its requests, and then continues.
func TestFrozenHostCausesNoDuplicateAddresses(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, etcdtest.Config{})
	endpoint := strings.TrimPrefix(etcd.Endpoints, "etcd://")
	hosts := []*sharedPoolHost{newSharedPoolHost(t, "alpha", endpoint), newSharedPoolHost(t, "beta", endpoint)}
	inside := netip.MustParsePrefix("10.44.0.0/22")

	var mu sync.Mutex
	live := map[netip.Addr]*sharedPoolHost{}
	answers := map[*sharedPoolHost]int{}
	var stop, paced atomic.Bool
	var wg sync.WaitGroup
	// worker requests addresses, keeps some, and releases others. It removes an address from the map live before the
	// release, and adds it when the grant has arrived.
	worker := func(s *sharedPoolHost) {
		var mine []netip.Addr
		for !stop.Load() {
			if paced.Load() {
				time.Sleep(50 * time.Millisecond) // the pause saves processor time while only one host works
			}
			if len(mine) > 20 || len(mine) > 0 && rand.IntN(3) == 0 {
				n := rand.IntN(len(mine))
				a := mine[n]
				mine = append(mine[:n], mine[n+1:]...)
				mu.Lock()
				delete(live, a)
				mu.Unlock()
				s.call("ReleaseAddress", a.String())
				continue
			}
			text, answered := s.call("RequestAddress", "")
			p, err := netip.ParsePrefix(text)
			if !answered || err != nil {
				time.Sleep(10 * time.Millisecond) // Pause before the next attempt.
				continue
			}
			mu.Lock()
			if have := live[p.Addr()]; have != nil {
				t.Errorf("%s is given to %s, and %s has it", p, s.name, have.name)
			}
			if p.Bits() != 22 || !inside.Contains(p.Addr()) {
				t.Errorf("%s is not of the pool", p)
			}
			live[p.Addr()] = s
			answers[s]++
			mu.Unlock()
			mine = append(mine, p.Addr())
		}
	}
	frozen, other := hosts[0], hosts[1]
	frozen.Client.Timeout = 15 * time.Second // the engine gives up on a call, which the plugin may still carry out
	stopWorkers := func() {
		stop.Store(true)
		_ = frozen.Process.Signal(syscall.SIGCONT) // The test may have failed during a freeze.
		wg.Wait()
	}
	defer stopWorkers()
	for _, s := range hosts {
		for range 4 {
			wg.Go(func() { worker(s) })
		}
	}
	granted := func(s *sharedPoolHost) int {
		mu.Lock()
		defer mu.Unlock()
		return answers[s]
	}
	// Each of the four workers may have had a response in flight, so wait for more than four grants.
	awaitGrants := func(s *sharedPoolHost) {
		t.Helper()
		before := granted(s)
		waittest.Until(t, s.name+" hands out addresses", func() bool { return granted(s) >= before+20 })
	}
	for _, still := range []time.Duration{300 * time.Millisecond, frozenTime(), time.Second} {
		awaitGrants(frozen)
		frozen.Freeze(t)
		paced.Store(true)
		time.Sleep(still) // wait until the time limits of the plugin and of etcd have passed
		paced.Store(false)
		awaitGrants(other)
		frozen.Thaw(t)
	}
	awaitGrants(frozen)
	awaitGrants(other)
	stopWorkers()
	frozen.Client.Timeout = waittest.Timeout
	t.Logf("alpha answered %d requests, beta %d; %d are left", answers[frozen], answers[other], len(live))

	// Each granted address is in use on the host that granted it, and held on the other host.
	for a, s := range live {
		for _, h := range hosts {
			want := map[bool]string{true: "is in use", false: "is held by host"}[h == s]
			if text, _ := h.call("RequestAddress", a.String()); !strings.Contains(text, want) {
				t.Errorf("%s of %s, asked for on %s: %s, want %q", a, s.name, h.name, text, want)
			}
		}
	}
	for a, s := range live {
		if text, answered := s.call("ReleaseAddress", a.String()); !answered || strings.Contains(text, "address") {
			t.Errorf("release %s on %s: %s", a, s.name, text)
		}
	}
	for a, s := range live {
		h := hosts[0]
		if s == h {
			h = hosts[1]
		}
		if text, _ := h.call("RequestAddress", a.String()); text != a.String()+"/22" {
			t.Errorf("%s, released by %s, asked for on %s: %s", a, s.name, h.name, text)
		}
	}
}
