//go:build e2e

package guarantees

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// quickEngine calls the plugin as Docker 29 does. A container is a network namespace without a process.
type quickEngine struct {
	t          *testing.T
	lan        *harness.LAN
	prefix     string // the address of the host's card
	plugin     *pluginProcess
	networks   map[string]*quickNetwork
	containers map[string]*quickContainer
	ids        int // how many IDs were made
	starts     int // how often the engine has started again
}

type quickContainer struct {
	containerConfig
	id, name  string
	autostart bool          // it starts with the engine
	failure   string        // why its last start failed
	sandbox   *netnstest.NS // nil unless it runs
	sandboxID string
	endpoints map[string]*quickEndpoint
	gateway   *quickEndpoint // the endpoint with the default route, or nil
}

func newQuickEngine(t *testing.T, lan *harness.LAN, name, prefix string) *quickEngine {
	t.Helper()
	q := &quickEngine{
		t: t, lan: lan, prefix: prefix, plugin: &pluginProcess{t: t, host: lan.Station(t, name, prefix), program: harness.Suite.Weft},
		networks: map[string]*quickNetwork{}, containers: map[string]*quickContainer{},
	}
	t.Cleanup(func() {
		q.plugin.end(unix.SIGKILL)
		if t.Failed() {
			q.plugin.printLog()
		}
	})
	q.plugin.start()
	return q
}

func (q *quickEngine) host() *harness.Machine { return q.plugin.host }

func (q *quickEngine) newID() string {
	q.ids++
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, q.host().Name, q.ids)))
}

func (q *quickEngine) run(name string, config containerConfig) error {
	config.networks = slices.Clone(config.networks)
	q.containers[name] = &quickContainer{containerConfig: config, id: q.newID(), name: name, endpoints: map[string]*quickEndpoint{}}
	return q.start(name)
}

func (q *quickEngine) start(name string) error {
	c := q.containers[name]
	c.sandbox = netnstest.New(q.t)
	c.sandboxID = q.newID()
	for _, network := range q.inChangingOrder(c.networks) {
		if err := q.attach(c, q.networks[network]); err != nil {
			q.tearDown(c)
			c.failure = err.Error()
			return err
		}
	}
	c.autostart = true
	return nil
}

// inChangingOrder stands in for Docker's random order. It is the same in each run of a history.
func (q *quickEngine) inChangingOrder(names []string) []string {
	names = slices.Sorted(slices.Values(names))
	if q.starts%2 == 1 {
		slices.Reverse(names)
	}
	return names
}

func (q *quickEngine) stop(name string) {
	c := q.containers[name]
	c.autostart = false
	q.tearDown(c)
}

// tearDown deletes a container's endpoints and its namespace.
func (q *quickEngine) tearDown(c *quickContainer) {
	for _, network := range slices.Sorted(maps.Keys(c.endpoints)) {
		endpoint := c.endpoints[network]
		q.leave(c, endpoint)
		q.deleteEndpoint(endpoint)
	}
	c.die()
}

// die deletes the namespace without a call to the plugin.
func (c *quickContainer) die() {
	if c.sandbox != nil {
		c.sandbox.Do(deleteLinks)
		c.sandbox.Close()
	}
	c.sandbox = nil
	c.gateway = nil
}

// deleteLinks does at once what the kernel does some time after the end of a namespace. The kernel has one queue for all
// namespaces of the machine, so other tests could keep a MAC address in use for longer than weft waits for it.
func deleteLinks() {
	links, _ := netlink.LinkList() // The kernel deletes what is left.
	for _, link := range links {
		_ = netlink.LinkDel(link) // lo cannot be deleted.
	}
}

func (q *quickEngine) remove(name string) {
	q.stop(name)
	delete(q.containers, name)
}

func (q *quickEngine) rename(name, newName string) {
	q.containers[newName] = q.containers[name]
	q.containers[newName].name = newName
	delete(q.containers, name)
}

func (q *quickEngine) connect(name, network string) error {
	c := q.containers[name]
	if err := q.attach(c, q.networks[network]); err != nil {
		return err
	}
	c.networks = append(c.networks, network)
	return nil
}

func (q *quickEngine) disconnect(name, network string) {
	c := q.containers[name]
	c.networks = slices.DeleteFunc(c.networks, func(n string) bool { return n == network })
	q.detach(c, c.endpoints[network])
}

func (q *quickEngine) inspect(name string) containerState {
	c := q.containers[name]
	if c.sandbox == nil {
		return containerState{failure: c.failure}
	}
	state := containerState{
		running: true, namespace: fmt.Sprintf("/proc/self/fd/%d", c.sandbox.Fd()),
		addresses: map[string]netip.Addr{}, addresses6: map[string]netip.Addr{},
	}
	for network, e := range c.endpoints {
		state.addresses[network] = e.address.Addr()
		state.addresses6[network] = e.address6.Addr()
	}
	return state
}

func (q *quickEngine) adminSocket() string { return q.plugin.adminSocket() }

func (q *quickEngine) installLastRelease() {
	q.plugin.program = filepath.Join(releasetest.Bundle(q.t, releasetest.Last), "rootfs", "weft")
	q.reinstallPlugin()
}

func (q *quickEngine) upgradePlugin() {
	q.plugin.program = harness.Suite.Weft
	q.setPlugin()
}

func (q *quickEngine) killPlugin() {
	q.plugin.end(unix.SIGKILL)
	q.plugin.start()
}

func (q *quickEngine) setPlugin() {
	q.plugin.end(unix.SIGTERM)
	q.plugin.start()
}

func (q *quickEngine) reinstallPlugin() {
	q.plugin.end(unix.SIGTERM)
	if err := os.RemoveAll(q.plugin.stateDir()); err != nil {
		q.t.Fatal(err)
	}
	q.plugin.start()
}

func (q *quickEngine) restart(clean bool) {
	q.shutDown(clean)
	q.startUp()
}

func (q *quickEngine) boot(clean bool, configure func()) {
	q.switchOff(clean)
	q.switchOn(configure)
}

func (q *quickEngine) switchOff(clean bool) {
	q.shutDown(clean)
	q.lan.PowerCycle(q.t, q.host()) // It is silent until it is plugged in.
}

func (q *quickEngine) switchOn(configure func()) {
	q.lan.Plug(q.t, q.host(), q.prefix)
	configure()
	q.startUp()
}

func (q *quickEngine) shutDown(clean bool) {
	if clean {
		q.tearDownAll()
		q.plugin.end(unix.SIGTERM)
		return
	}
	q.plugin.end(unix.SIGKILL)
	for _, c := range q.containers {
		c.die()
	}
}

func (q *quickEngine) tearDownAll() {
	for _, name := range slices.Sorted(maps.Keys(q.containers)) {
		q.tearDown(q.containers[name])
	}
}

// startUp starts the plugin, deletes stale endpoints, and tries once to start each container that ran.
func (q *quickEngine) startUp() {
	q.starts++
	q.plugin.start()
	q.tearDownAll()
	for _, name := range q.inChangingOrder(slices.Collect(maps.Keys(q.containers))) {
		if q.containers[name].autostart {
			_ = q.start(name) // inspect shows the failure.
		}
	}
}
