//go:build e2e

package released

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// serveAlone starts the plugin without an engine, in a new state directory. Its process ID is in a file beside it.
func serveAlone(t *testing.T, m *harness.Machine, state string) (*exec.Cmd, caller) {
	t.Helper()
	if err := os.Mkdir(state, 0o755); err != nil {
		t.Fatal(err)
	}
	socket := state + ".sock"
	serve := m.Inside("sh", "-c", `echo $$ >"$0"; exec "$@"`, state+".pid", harness.Suite.Weft, "serve", "--state", state, "--socket", socket)
	if err := serve.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { harness.KillProcess(serve) })
	p := caller{&http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}}
	waittest.For(t, "plugin serves", func() error {
		var status struct{ Phase string }
		if err := admin.Get(t.Context(), filepath.Join(state, "admin.sock"), admin.PathStatus, &status); err != nil {
			return err
		}
		if status.Phase != "serving" {
			return fmt.Errorf("its phase is %s", status.Phase)
		}
		return nil
	})
	return serve, p
}

// removedNetwork creates and removes a network. The plugin keeps records of it: a container name with its address, a
// port and the text of a policy. removedNetwork then creates another network with that subnet and without the policy.
func (p caller) removedNetwork(tb testing.TB, adminSocket string) {
	tb.Helper()
	subnet := [2]string{"10.92.0.0/24", "10.92.0.1"}
	n := p.network(tb, "removed", nil, nil, subnet)
	p.request(tb, n, "lowest") // If the record of "lowest" were lost, the next name would get its address.
	p.run(tb, n, "down")
	endpoint := map[string]any{"Network": n.id, "Endpoint": id("down"), "Named": true}
	for path, request := range map[string]map[string]any{
		admin.PathPublish: {"Container": "down", "Ports": []string{"8096:80"}, "Endpoints": []any{endpoint}},
		admin.PathPolicy:  {"Network": n.id, "Policy": "policy=closed\nallow lan -> * tcp 80\n"},
	} {
		if err := admin.Post(tb.Context(), adminSocket, path, request, new(any)); err != nil {
			leaveOut(tb, "%s on a removed network: %v", path, err)
		}
	}
	p.must(tb, "IpamDriver.ReleasePool", map[string]string{"PoolID": n.pools[0]})
	p.must(tb, "NetworkDriver.DeleteNetwork", map[string]string{"NetworkID": n.id})
	p.network(tb, "successor", nil, nil, subnet)
}

// caller makes an engine's calls to a plugin.
type caller struct{ *http.Client }

// answer has the fields of a response that later calls need.
type answer struct {
	PoolID, Pool, Address string
	Err, Error            string
}

// call sends one plugin API request and decodes the response.
func (p caller) call(method string, body any) (a answer, err error) {
	b, err := json.Marshal(body)
	if err != nil {
		return a, err
	}
	r, err := p.Post("http://weft/"+method, "", bytes.NewReader(b))
	if err != nil {
		return a, err
	}
	defer func() { _ = r.Body.Close() }()
	if err := json.NewDecoder(r.Body).Decode(&a); err != nil {
		return a, err
	}
	if r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, b, cmp.Or(a.Err, a.Error))
	}
	return a, err
}

func (p caller) must(tb testing.TB, method string, body any) answer {
	tb.Helper()
	a, err := p.call(method, body)
	if err != nil {
		tb.Fatal(err)
	}
	return a
}

// simulatedNetwork is a network that the test created by plugin calls, without an engine.
type simulatedNetwork struct {
	id    string
	pools []string // the network's address pools, IPv4 first
}

// id derives an object's ID from its name, so that the ID is the same in the recorded state of all releases.
func id(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(name))) }

// network creates a network with a pool for each subnet and its gateway, IPv4 first.
func (p caller) network(tb testing.TB, name string, options map[string]string, ipam []string, subnets ...[2]string) simulatedNetwork {
	tb.Helper()
	n := simulatedNetwork{id: id(name)}
	data := [2][]map[string]string{{}, {}}
	for i, s := range subnets {
		var pool answer
		withKnownOptions(tb, "network "+name, "", ipam, func(options []string) (err error) {
			given := map[string]string{}
			for _, o := range options {
				key, value, _ := strings.Cut(o, "=")
				given[key] = value
			}
			pool, err = p.call("IpamDriver.RequestPool", map[string]any{"AddressSpace": "weft-local", "Pool": s[0], "Options": given, "V6": i == 1})
			return err
		})
		gateway := p.must(tb, "IpamDriver.RequestAddress", map[string]any{"PoolID": pool.PoolID, "Address": s[1],
			"Options": map[string]string{"RequestAddressType": "com.docker.network.gateway"}})
		data[i] = append(data[i], map[string]string{"AddressSpace": "weft-local", "Pool": pool.Pool, "Gateway": gateway.Address})
		n.pools = append(n.pools, pool.PoolID)
	}
	p.must(tb, "NetworkDriver.CreateNetwork", map[string]any{"NetworkID": n.id, "IPv4Data": data[0], "IPv6Data": data[1],
		"Options": map[string]any{"com.docker.network.enable_ipv6": len(subnets) == 2, "com.docker.network.generic": options}})
	return n
}

// request returns the addresses for a container name on a network, one from each of the network's pools.
func (p caller) request(tb testing.TB, n simulatedNetwork, name string) []string {
	tb.Helper()
	var addrs []string
	for _, pool := range n.pools {
		a := p.must(tb, "IpamDriver.RequestAddress", map[string]any{"PoolID": pool, "Options": map[string]string{"com.docker.network.endpoint.name": name}})
		addrs = append(addrs, a.Address)
	}
	return addrs
}

func (p caller) release(tb testing.TB, n simulatedNetwork, addrs []string) {
	tb.Helper()
	for i, pool := range n.pools {
		addr, _, _ := strings.Cut(addrs[i], "/")
		p.must(tb, "IpamDriver.ReleaseAddress", map[string]string{"PoolID": pool, "Address": addr})
	}
}

// run makes the calls that an engine makes to start a container, without a real container.
func (p caller) run(tb testing.TB, n simulatedNetwork, name string, ports ...map[string]int) {
	tb.Helper()
	to := map[string]string{}
	for i, a := range p.request(tb, n, name) {
		to[[]string{"Address", "AddressIPv6"}[i]] = a
	}
	options := map[string]any{"com.docker.network.portmap": ports}
	endpoint := map[string]any{"NetworkID": n.id, "EndpointID": id(name), "Interface": to,
		"SandboxKey": "/var/run/docker/netns/" + id(name)[:12], "Options": options}
	for _, method := range []string{"CreateEndpoint", "Join", "ProgramExternalConnectivity"} {
		p.must(tb, "NetworkDriver."+method, endpoint)
	}
}

// WriteNames simulates the plugin calls of Docker 29, which the tests cannot run. That engine names the container
// for which it requests an address.
func WriteNames(t *testing.T, dir string) {
	t.Helper()
	m := newSite(t).Station(t, "h10", "10.99.0.10/24", "fd99::10/64")
	leasedLAN(t, m)
	state := filepath.Join(m.Dir, "state")
	serve, p := serveAlone(t, m, state)

	kept := p.network(t, "kept", nil, []string{"keep=24h", "reserve.db=10.91.0.20,fd91::20,02:00:0a:2d:00:14"},
		[2]string{"10.91.0.0/24", "10.91.0.1"}, [2]string{"fd91::/64", "fd91::1"})
	p.run(t, kept, "web", map[string]int{"Proto": 6, "Port": 80, "HostPort": 8081, "HostPortEnd": 8081})
	for _, name := range []string{"cache", "db", "app.1"} {
		p.run(t, kept, name)
	}
	for _, name := range []string{"job", "old"} {
		p.release(t, kept, p.request(t, kept, name))
	}
	leased := p.network(t, "leased", map[string]string{"mode": "macvlan", "parent": "dh0"},
		[]string{"dhcp=dh0", "reserve.fixed=192.168.50.120,02:00:c0:a8:32:78", "hostname=name", "vendor_class=weft", "client_id.lease2=name"},
		[2]string{"192.168.50.0/24", "192.168.50.254"})
	for _, name := range []string{"lease1", "lease2", "fixed"} {
		p.run(t, leased, name)
	}
	p.release(t, leased, p.request(t, leased, "lease-old"))
	p.removedNetwork(t, filepath.Join(state, "admin.sock"))
	writeSets(t, dir, releasedHost{&harness.Engine{Machine: m, Daemon: serve}, "names", state, nil})
}

// WriteReinstalled records the state of a plugin that restored its records from the kernel's backup, and that no
// engine has called since. The records include what a removed network left, and an address range that is not a CIDR
// prefix.
func WriteReinstalled(t *testing.T, dir string) {
	t.Helper()
	m := newSite(t).Station(t, "h11", "10.99.0.11/24", "fd99::11/64")
	removed := filepath.Join(m.Dir, "removed")
	first, p := serveAlone(t, m, removed)
	n := p.network(t, "copied", nil, []string{"range=10.93.0.199-223"}, [2]string{"10.93.0.0/24", "10.93.0.1"})
	p.run(t, n, "web")
	p.removedNetwork(t, filepath.Join(removed, "admin.sock"))
	if _, err := harness.Output(m.Inside("sh", "-c", `kill "$(cat "$0")"`, removed+".pid")); err != nil { // The plugin writes the backup when it stops.
		t.Fatal(err)
	}
	if err := first.Wait(); err != nil {
		t.Fatal(err)
	}
	state := filepath.Join(m.Dir, "state")
	serve, _ := serveAlone(t, m, state)
	writeSets(t, dir, releasedHost{&harness.Engine{Machine: m, Daemon: serve}, "reinstalled", state, nil})
}
