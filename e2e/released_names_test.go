//go:build e2e

package e2e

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
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/waittest"
)

// releasedNames simulates the plugin calls of Docker 29, which the tests cannot run. That engine names the container
// for which it requests an address.
func releasedNames(t *testing.T, dir string) {
	t.Helper()
	m := newSite(t).station(t, "h10", "10.99.0.10/24", "fd99::10/64")
	leasedLAN(t, m)
	state, socket := filepath.Join(m.dir, "state"), filepath.Join(m.dir, "weft.sock")
	if err := os.Mkdir(state, 0o755); err != nil {
		t.Fatal(err)
	}
	serve := m.inside(suite.weft, "serve", "--state", state, "--socket", socket)
	if err := serve.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { end(serve) })
	p := caller{&http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}}
	waittest.For(t, "plugin serves", func() error {
		_, err := p.call("IpamDriver.GetCapabilities", nil)
		return err
	})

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
	writeSets(t, dir, left{&engine{machine: m, daemon: serve}, "names", state, nil})
}

// caller makes an engine's calls to a plugin.
type caller struct{ *http.Client }

// answer has the fields of a response that later calls need.
type answer struct {
	PoolID, Pool, Address string
	Err, Error            string
}

// call makes one call.
func (p caller) call(method string, body any) (a answer, err error) {
	b, err := json.Marshal(body)
	if err != nil {
		return a, err
	}
	r, err := p.Post("http://weft/"+method, "", bytes.NewReader(b))
	if err != nil {
		return a, err
	}
	defer func() { _ = r.Body.Close() }() // read to its end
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

// called is a network that exists without an engine.
type called struct {
	id    string
	pools []string // IPv4 first
}

// id returns the ID that an object has in all sets.
func id(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(name))) }

// network creates a network with a pool for each subnet and its gateway, IPv4 first.
func (p caller) network(tb testing.TB, name string, options map[string]string, ipam []string, subnets ...[2]string) called {
	tb.Helper()
	n := called{id: id(name)}
	data := [2][]map[string]string{{}, {}}
	for i, s := range subnets {
		var pool answer
		offer(tb, "network "+name, "", ipam, func(options []string) (err error) {
			given := map[string]string{}
			for _, o := range options {
				key, value, _ := strings.Cut(o, "=")
				given[key] = value
			}
			pool, err = p.call("IpamDriver.RequestPool", map[string]any{"AddressSpace": "weft-local", "Pool": s[0], "Options": given, "V6": i == 1})
			return err
		})
		gateway := p.must(tb, "IpamDriver.RequestAddress", map[string]any{"PoolID": pool.PoolID, "Address": s[1], "Options": map[string]string{"RequestAddressType": "com.docker.network.gateway"}})
		data[i] = append(data[i], map[string]string{"AddressSpace": "weft-local", "Pool": pool.Pool, "Gateway": gateway.Address})
		n.pools = append(n.pools, pool.PoolID)
	}
	p.must(tb, "NetworkDriver.CreateNetwork", map[string]any{"NetworkID": n.id, "IPv4Data": data[0], "IPv6Data": data[1],
		"Options": map[string]any{"com.docker.network.enable_ipv6": len(subnets) == 2, "com.docker.network.generic": options}})
	return n
}

// request returns a name's addresses on a network, as many as it has pools.
func (p caller) request(tb testing.TB, n called, name string) []string {
	tb.Helper()
	var addrs []string
	for _, pool := range n.pools {
		a := p.must(tb, "IpamDriver.RequestAddress", map[string]any{"PoolID": pool, "Options": map[string]string{"com.docker.network.endpoint.name": name}})
		addrs = append(addrs, a.Address)
	}
	return addrs
}

func (p caller) release(tb testing.TB, n called, addrs []string) {
	tb.Helper()
	for i, pool := range n.pools {
		addr, _, _ := strings.Cut(addrs[i], "/")
		p.must(tb, "IpamDriver.ReleaseAddress", map[string]string{"PoolID": pool, "Address": addr})
	}
}

// run makes the calls that an engine makes to start a container, without a real container.
func (p caller) run(tb testing.TB, n called, name string, ports ...map[string]int) {
	tb.Helper()
	to := map[string]string{}
	for i, a := range p.request(tb, n, name) {
		to[[]string{"Address", "AddressIPv6"}[i]] = a
	}
	options := map[string]any{"com.docker.network.portmap": ports}
	endpoint := map[string]any{"NetworkID": n.id, "EndpointID": id(name), "Interface": to, "SandboxKey": "/var/run/docker/netns/" + id(name)[:12], "Options": options}
	for _, method := range []string{"CreateEndpoint", "Join", "ProgramExternalConnectivity"} {
		p.must(tb, "NetworkDriver."+method, endpoint)
	}
}
