//go:build e2e

package daemon

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/servetest"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/waittest"
)

// sharedModes has the options of networks whose pools the hosts share, by subnet.
var sharedModes = map[string]string{
	"10.44.1.0/24": `{}`,
	"10.44.2.0/24": `{"mode":"macvlan","parent":"lan0","probe":"false"}`,
	"10.44.3.0/24": `{"mode":"overlay","vni":"7"}`,
}

// mortalHost is a host with one network per mode, whose plugin gets killed.
type mortalHost struct {
	*servetest.Plugin
	t    *testing.T
	ns   *netnstest.NS
	dir  string
	nets map[string]string // IDs by subnet

	up sync.RWMutex // held during a call, and while there is no process

	mu      sync.Mutex
	started map[string]int // containers that started, by subnet
	cut     map[string]int // calls interrupted by a kill, by subnet, and by subnet and method
}

// newMortalHosts returns two hosts on one LAN and one etcd.
func newMortalHosts(t *testing.T, etcd string) (all []*mortalHost) {
	t.Helper()
	// The LAN is a separate namespace: a host treats a namespace at the end of its own link as
	// a container.
	lan := netnstest.New(t)
	lan.Exec("sh", "-ec", "ip link add lan type bridge; ip link set lan up")
	for n := range 2 {
		h := &mortalHost{t: t, ns: netnstest.New(t), dir: t.TempDir(), nets: map[string]string{}, started: map[string]int{}, cut: map[string]int{}}
		all = append(all, h)
		servetest.Forward(t, h.ns, "127.0.0.1:2379", etcd)
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name lan0 netns /proc/%d/fd/%d; ip link set p%[1]d master lan up", n, os.Getpid(),
			h.ns.Fd()))
		h.ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 192.0.2.%d/24 dev lan0; ip link set lan0 up", n+1))
		h.start()
		for subnet, options := range sharedModes {
			id := strings.Repeat(fmt.Sprintf("%x%c", n, subnet[6]), 32)
			h.nets[subnet] = id
			h.Must(t, "IpamDriver.RequestPool", fmt.Sprintf(`{"AddressSpace":"weft-local","Pool":%q,"Options":{"space":"blue"}}`, subnet))
			gw := h.Must(t, "IpamDriver.RequestAddress",
				fmt.Sprintf(`{"PoolID":"space=blue,%s","Options":{"RequestAddressType":"com.docker.network.gateway"}}`, subnet))
			h.Must(t, "NetworkDriver.CreateNetwork",
				fmt.Sprintf(`{"NetworkID":%q,"Options":{"com.docker.network.generic":%s},"IPv4Data":[{"Pool":%q,"Gateway":%q}]}`,
					id, options, subnet, gw["Address"]))
		}
	}
	return all
}

func (h *mortalHost) start() {
	h.t.Helper()
	h.Plugin = servetest.StartIn(h.t, h.ns, h.dir, "STORE=etcd://127.0.0.1:2379", "UNDERLAY=lan0")
}

// again kills the plugin, in the middle of calls or between them, and restarts it.
func (h *mortalHost) again(between bool) {
	h.t.Helper()
	if between {
		h.up.Lock()
	}
	if err := h.Process.Kill(); err != nil {
		h.t.Error(err)
	}
	if !between {
		h.up.Lock()
	}
	defer h.up.Unlock()
	<-h.Ended
	h.start()
	h.AwaitServing(h.t) // a call that waits for the start has less of its time left
}

// awaitContainers waits until another container has started on each network.
func (h *mortalHost) awaitContainers() {
	h.t.Helper()
	h.mu.Lock()
	clear(h.started)
	h.mu.Unlock()
	waittest.Until(h.t, "a container starts on each network", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return len(h.started) == len(h.nets)
	})
}

// cutOff returns how many calls about a subnet were interrupted.
func (h *mortalHost) cutOff(subnet string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cut[subnet]
}

// engine makes a call as the engine does: it repeats the call if nobody listens, but not if the
// call was interrupted, which gives no answer.
func (h *mortalHost) engine(subnet, method, body string) (answer map[string]any) {
	var status int
	var err error
	unheard := waittest.Poll(func() error {
		h.up.RLock()
		defer h.up.RUnlock()
		status, answer, err = h.Post(method, body)
		if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
			return err
		}
		return nil
	})
	switch {
	case unheard != nil:
		h.t.Errorf("%s: %v", method, unheard)
	case err != nil:
		h.mu.Lock()
		defer h.mu.Unlock()
		h.cut[subnet]++
		h.cut[subnet+" "+method]++
	case status != http.StatusOK:
		h.t.Errorf("%s %s: %v", method, body, answer)
	}
	return answer
}

// container is a container that has an address.
type container struct {
	host   *mortalHost
	subnet string
	addr   netip.Addr
	ep     string // "" if CreateEndpoint was interrupted
}

// fleet has all running containers.
type fleet struct {
	mu   sync.Mutex
	live map[netip.Addr]container
}

// run starts a container; ok is false if a call was interrupted.
func (f *fleet) run(h *mortalHost, subnet string) (c container, ok bool) {
	m := h.engine(subnet, "IpamDriver.RequestAddress", fmt.Sprintf(`{"PoolID":"space=blue,%s","Address":"","Options":null}`, subnet))
	text, _ := m["Address"].(string)
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return c, false
	}
	c = container{h, subnet, p.Addr(), fmt.Sprintf("%016x%048x", rand.Uint64(), 1)}
	f.mu.Lock()
	if f.live[c.addr].host != nil {
		h.t.Errorf("%s is granted twice", c.addr)
	}
	f.live[c.addr] = c
	f.mu.Unlock()
	if h.engine(subnet, "NetworkDriver.CreateEndpoint",
		fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q},"Options":{}}`, h.nets[subnet], c.ep, p)) == nil {
		c.ep = ""
		return c, false
	}
	return c, h.engine(subnet, "NetworkDriver.Join",
		fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/x","Options":{}}`, h.nets[subnet], c.ep)) != nil
}

// end stops a container, even if it was only partly started.
func (f *fleet) end(c container) {
	if !c.addr.IsValid() {
		return
	}
	f.mu.Lock()
	delete(f.live, c.addr) // the next container may get the address before the answer arrives
	f.mu.Unlock()
	if c.ep != "" {
		for _, method := range []string{"Leave", "DeleteEndpoint"} {
			c.host.engine(c.subnet, "NetworkDriver."+method, fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, c.host.nets[c.subnet], c.ep))
		}
	}
	c.host.engine(c.subnet, "IpamDriver.ReleaseAddress", fmt.Sprintf(`{"PoolID":"space=blue,%s","Address":%q}`, c.subnet, c.addr))
}

// work keeps starting and stopping containers on a network until stop is closed.
func (f *fleet) work(h *mortalHost, subnet string, stop chan struct{}) {
	var mine []container
	for {
		select {
		case <-stop:
			return
		default:
		}
		if len(mine) > 3 {
			f.end(mine[0])
			mine = mine[1:]
		}
		if c, ok := f.run(h, subnet); ok {
			mine = append(mine, c)
			h.mu.Lock()
			h.started[subnet]++
			h.mu.Unlock()
		} else {
			f.end(c)
		}
	}
}

// TestKilledWhileSharing: two hosts run containers on networks of each mode with addresses of
// shared pools, while their plugins are killed in turn.
func TestKilledWhileSharing(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, etcdtest.Config{})
	hosts := newMortalHosts(t, strings.TrimPrefix(etcd.Endpoints, "etcd://"))
	f := &fleet{live: map[netip.Addr]container{}}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	stopWorkers := sync.OnceFunc(func() {
		close(stop)
		wg.Wait()
	})
	defer stopWorkers()
	for _, h := range hosts {
		for subnet := range sharedModes {
			wg.Go(func() { f.work(h, subnet, stop) })
		}
	}
	rounds := 0
	kill := func(between bool) {
		t.Helper()
		h := hosts[rounds%2]
		rounds++
		h.awaitContainers()
		time.Sleep(time.Duration(rand.IntN(50)) * time.Millisecond) // any moment will do
		h.again(between)
	}
	for range 4 {
		kill(false)
	}
	for subnet, mode := range sharedModes {
		waittest.Until(t, "a call about a network with "+mode+" is cut off", func() bool {
			if hosts[0].cutOff(subnet)+hosts[1].cutOff(subnet) > 0 {
				return true
			}
			kill(false)
			return false
		})
	}
	for range hosts {
		kill(true)
	}
	stopWorkers()
	for _, h := range hosts {
		if err := f.check(h); err != nil {
			t.Error(err)
		}
	}
	for a, c := range f.live {
		for _, h := range hosts {
			want := map[bool]string{true: "is in use", false: "is held by host"}[h == c.host]
			if _, m := h.Call(t, "IpamDriver.RequestAddress",
				fmt.Sprintf(`{"PoolID":"space=blue,%s","Address":%q}`, c.subnet, a)); !strings.Contains(fmt.Sprint(m["Err"]), want) {
				t.Errorf("%s, asked for again: %v, want %q", a, m, want)
			}
		}
	}
	for _, c := range f.live {
		f.end(c)
	}
	if os.Getenv("WEFT_SOAK") != "" { // an address left by an interrupted call is freed after about a minute
		for _, h := range hosts {
			clear(h.cut)
			waittest.For(t, "all addresses are free", func() error { return f.check(h) })
		}
	}
	for _, h := range hosts {
		for subnet, id := range h.nets {
			h.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":"space=blue,%s"}`, subnet))
			h.Must(t, "NetworkDriver.DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, id))
		}
	}
	shared, err := store.OpenEtcd(store.EtcdConfig{Endpoints: etcd.Endpoints, Log: logrus.New()})
	if err != nil {
		t.Fatal(err)
	}
	waittest.For(t, "etcd is empty", func() error { // a slow release continues in the background
		left, err := shared.List(t.Context(), "space/")
		if len(left) > 0 {
			return fmt.Errorf("it has %v", left)
		}
		return err
	})
	if err := shared.Close(); err != nil {
		t.Error(err)
	}
}

// check compares a host's status with its running containers. An interrupted call may have left an
// address, for a while.
func (f *fleet) check(h *mortalHost) error {
	h.t.Helper()
	var wrong []error
	doc := h.Status(h.t)
	has := map[netip.Addr]bool{}
	for _, e := range doc.Endpoints {
		has[e.Addrs[0].Addr()] = true
	}
	run := map[string]int{}
	for a, c := range f.live {
		if c.host != h {
			continue
		}
		run[c.subnet]++
		if !has[a] {
			wrong = append(wrong, fmt.Errorf("no endpoint has %s", a))
		}
	}
	for _, p := range doc.Pools {
		cut := h.cut[p.Pool+" IpamDriver.RequestAddress"] + h.cut[p.Pool+" IpamDriver.ReleaseAddress"]
		// If both calls for one sub-interface are cut off, it is gone but on record as joined. It counts as in its
		// container until a reconciliation has searched for it, so the release may be ignored.
		if strings.Contains(sharedModes[p.Pool], "macvlan") {
			cut += min(h.cut[p.Pool+" NetworkDriver.Leave"], h.cut[p.Pool+" NetworkDriver.DeleteEndpoint"])
		}
		if n := int(p.Used); n < run[p.Pool] || n > run[p.Pool]+cut {
			wrong = append(wrong, fmt.Errorf("pool %s: %d addresses are in use, of %d containers; cut off: %v", p.Pool, n, run[p.Pool], h.cut))
		}
	}
	return errors.Join(wrong...)
}
