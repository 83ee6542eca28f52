//go:build e2e

package daemon

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// usedNetwork describes a network and its one container, with their options.
type usedNetwork struct {
	subnets  []string // the network's subnets, each written as SUBNET or SUBNET,RANGE
	ipam     string   // the IPAM options, in JSON
	options  string
	internal bool
	endpoint string // the endpoint's options
	address  string // the container's address; it and the gateway are chosen by the user
	gateway  string
}

// The table used has networks with every feature of release 3d8bfdb that needs no second host and no special kernel. Do
// not add later features: a downgrade has to work only while they are unused.
var used = map[string]usedNetwork{
	"bridge": {
		subnets: []string{"10.91.0.0/24,10.91.0.128/25", "fd91::/64"}, ipam: `"reserve.db":"10.91.0.20,02:00:0a:5b:00:14","keep":"1h","quarantine":"10s"`,
		options: `"mtu":"1400","routes":"10.250.0.0/16 via 10.91.0.9","policy":"closed","allow":"web -> db tcp 5432; lan -> web tcp 80",` +
			`"egress_policy":"internet","group":"web",` +
			`"rate_in":"100mbit","burst":"64kb","dscp":"af21","priority":"3","com.docker.network.container_iface_prefix":"lan",` +
			`"com.docker.network.bridge.host_binding_ipv4":"10.77.0.3",` +
			`"com.docker.network.bridge.trusted_host_interfaces":"lan0","reply":"same"`,
		endpoint: `"group":"web,metrics","rate_out":"10mbit","allowed_addresses":"10.91.0.50,10.9.0.0/24,00:00:5e:00:01:33",` +
			`"com.docker.network.endpoint.exposedports":[{"Proto":6,"Port":80}],` +
			`"com.docker.network.portmap":[{"Proto":6,"Port":80,"HostPort":8080,"HostPortEnd":8080},{"Proto":17,"Port":53,"HostPort":5300,` +
			`"HostPortEnd":5302},` +
			`{"Proto":6,"Port":9000,"HostPort":9000,"HostPortEnd":9000},{"Proto":6,"Port":9001,"HostPort":9001,"HostPortEnd":9001}]`,
	},
	"routed": {subnets: []string{"10.92.0.0/24"},
		options: `"com.docker.network.bridge.gateway_mode_ipv4":"routed","antispoof":"false","com.docker.network.bridge.enable_icc":"false"`},
	"internal": {subnets: []string{"10.93.0.0/24"}, options: `"com.docker.network.bridge.inhibit_ipv4":"true"`, internal: true},
	"egress":   {subnets: []string{"10.94.0.0/24"}, options: `"egress_allow":"api.github.test,*.pypi.test:443,10.0.0.0/8"`},
	"existing": {subnets: []string{"192.168.70.0/24,192.168.70.128/25"}, options: `"bridge":"exbr"`, gateway: "192.168.70.1"},
	"macvlan": {
		subnets: []string{"192.168.60.0/24"}, options: `"mode":"macvlan","parent":"lan2","host_access":"true","host_address":"192.168.60.9"`,
		ipam: `"range":"HOST:192.168.60.64/26,other:192.168.60.128/26"`, endpoint: `"com.docker.network.endpoint.ifname":"cam0"`, address: "192.168.60.200",
	},
	"dhcp": {
		subnets: []string{"10.77.0.0/24"}, options: `"mode":"macvlan","parent":"lan0","macvlan_mode":"private","probe":"false"`,
		ipam: `"dhcp":"lan0","dhcp_fallback":"10.77.0.32/28","client_id":"name","vendor_class":"weft","hostname.web":"cam","register_dns":"true",` +
			`"dhcp_timeout":"5s"`, gateway: "10.77.0.1",
	},
	"overlay": {
		subnets: []string{"10.44.0.0/16"}, ipam: `"space":"blue"`, options: `"mode":"overlay","vni":"7","port":"4799","egress":"driver","publish":"all"`,
		endpoint: `"vip":"10.44.9.1","affinity":"source","ip":"10.44.9.2","com.docker.network.portmap":[{"Proto":6,"Port":80,"HostPort":8081,` +
			`"HostPortEnd":8081}]`,
	},
	"policy": {subnets: []string{"10.45.0.0/16,10.45.1.0/24", "fd45::/64,fd45::1:0/112"}, options: `"mode":"overlay","vni":"8"`, endpoint: `"group":"db"`},
}

// downgradeHost is a host that is upgraded and downgraded while its containers run.
type downgradeHost struct{ *lan }

// serve stops the running release, and starts the given one.
func (h downgradeHost) serve(program string) {
	h.t.Helper()
	if h.Plugin != nil {
		h.Stop(h.t)
	}
	cmd := exec.Command(program, "serve", "--socket", h.dir+"/p.sock", "--state", h.dir)
	cmd.Env = servetest.Env("PEERS=10.77.0.3", "SECRET=old", "UNDERLAY=lan0")
	h.host.Do(func() { h.Plugin = servetest.StartCommand(h.t, h.dir, cmd) })
	h.AwaitServing(h.t)
}

func (h downgradeHost) create(name string, n usedNetwork) (pools []string) {
	h.t.Helper()
	host, err := os.Hostname()
	if err != nil {
		h.t.Fatal(err)
	}
	var data [2][]string // the IPAM data of the subnets, by IP family
	for _, s := range n.subnets {
		subnet, sub, _ := strings.Cut(s, ",")
		six := strings.Contains(subnet, ":")
		options := strings.ReplaceAll(n.ipam, "HOST", host)
		if six {
			options = ""
		}
		p := h.Must(h.t, "IpamDriver.RequestPool",
			fmt.Sprintf(`{"AddressSpace":"weft-local","Pool":%q,"SubPool":%q,"V6":%v,"Options":{%s}}`, subnet, sub, six, options))
		gw := h.Must(h.t, "IpamDriver.RequestAddress",
			fmt.Sprintf(`{"PoolID":%q,"Address":%q,"Options":{"RequestAddressType":"com.docker.network.gateway"}}`, p["PoolID"], n.gateway))
		i := 0
		if six {
			i = 1
		}
		data[i] = append(data[i], fmt.Sprintf(`{"AddressSpace":"weft-local","Pool":%q,"Gateway":%q}`, subnet, gw["Address"]))
		pools = append(pools, fmt.Sprint(p["PoolID"]))
	}
	h.Must(h.t, "NetworkDriver.CreateNetwork", fmt.Sprintf(`{"NetworkID":%q,"Options":{"com.docker.network.internal":%v,`+
		`"com.docker.network.generic":{%s}},"IPv4Data":[%s],"IPv6Data":[%s]}`,
		servetest.HexID(name), n.internal, n.options, strings.Join(data[0], ","), strings.Join(data[1], ",")))
	return pools
}

// run connects a container to a network.
func (h downgradeHost) run(name, network string, pools []string) {
	h.t.Helper()
	n := used[network]
	var addrs [2]string
	for i, p := range pools {
		addrs[i] = h.request(p, map[bool]string{true: n.address}[i == 0], name)
	}
	e := fmt.Sprintf(`"NetworkID":%q,"EndpointID":%q`, servetest.HexID(network), servetest.HexID(name+network))
	h.Must(h.t, "NetworkDriver.CreateEndpoint",
		fmt.Sprintf(`{%s,"Interface":{"Address":%q,"AddressIPv6":%q},"Options":{%s}}`, e, addrs[0], addrs[1], n.endpoint))
	h.Must(h.t, "NetworkDriver.Join", fmt.Sprintf(`{%s,"SandboxKey":"/s/%s","Options":{%s}}`, e, name+network, n.endpoint))
	h.Must(h.t, "NetworkDriver.ProgramExternalConnectivity", fmt.Sprintf(`{%s,"Options":{%s}}`, e, n.endpoint))
}

// runInNamespace is run for tests that can take over a minute. After that time, an endpoint whose interface is still on
// the host is stale. It returns the function that removes the container.
func (h downgradeHost) runInNamespace(name, network string, pools []string) (remove func()) {
	h.t.Helper()
	h.run(name, network, pools)
	link := record.PeerEnd(servetest.HexID(name + network))
	container := netnstest.New(h.t)
	h.host.Do(func() { container.Take(link, "eth0") })
	return func() {
		h.t.Helper()
		h.host.Do(func() { container.Return("eth0", link) })
		h.end(name, network, pools)
	}
}

// end removes a container.
func (h downgradeHost) end(name, network string, pools []string) {
	h.t.Helper()
	id := servetest.HexID(name + network)
	var addrs []netip.Prefix
	for _, e := range statusOf(h.t, h.Plugin).Endpoints {
		if e.ID == id {
			addrs = e.Addrs
		}
	}
	if len(addrs) < len(pools) {
		h.t.Fatalf("%s on %s has the addresses %v, want %d", name, network, addrs, len(pools))
	}
	for _, method := range []string{"RevokeExternalConnectivity", "Leave", "DeleteEndpoint"} {
		h.Must(h.t, "NetworkDriver."+method, fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, servetest.HexID(network), id))
	}
	for i, p := range pools {
		h.release(p, addrs[i].String())
	}
}

// command runs a command of the running release.
func (h downgradeHost) command(words ...string) {
	h.t.Helper()
	if code, out, errs := h.RunCommand(h.t, exec.Command(h.Path, words...)); code != 0 {
		h.t.Fatalf("weft %q: exit code %d: %s%s", words, code, out, errs)
	}
}

// has returns the networks, endpoints and pools of the host's status as JSON values.
func (h downgradeHost) has() map[string]any {
	h.t.Helper()
	statusOf(h.t, h.Plugin) // Wait for the admin socket, which opens after the plugin socket.
	var d map[string]any
	if err := admin.Get(h.t.Context(), h.AdminSocket(), admin.PathStatus, &d); err != nil {
		h.t.Fatal(err)
	}
	maps.DeleteFunc(d, func(k string, _ any) bool { return k != "networks" && k != "endpoints" && k != "pools" })
	return d
}

// same compares the status of one host in two releases. It ignores fields that only the later release, argument a, has.
func same(t *testing.T, when string, a, b map[string]any) {
	t.Helper()
	passes := cmpopts.IgnoreMapEntries(func(k string, _ any) bool { return k == "counts" || k == "expires" || k == "Granted" })
	if diff := cmp.Diff(b, known(a, b), passes); diff != "" {
		t.Errorf("%s:\n%s", when, diff)
	}
}

// known returns the JSON value v without the fields that the second JSON value lacks.
func known(v, by any) any {
	switch by := by.(type) {
	case map[string]any:
		if v, ok := v.(map[string]any); ok {
			v = maps.Clone(v)
			maps.DeleteFunc(v, func(k string, _ any) bool { _, ok := by[k]; return !ok })
			for k := range v {
				v[k] = known(v[k], by[k])
			}
			return v
		}
	case []any:
		if v, ok := v.([]any); ok && len(v) == len(by) {
			v = slices.Clone(v)
			for i := range v {
				v[i] = known(v[i], by[i])
			}
			return v
		}
	}
	return v
}

// TestDowngradeKeepsNetworksAndContainers downgrades to an earlier release and upgrades again while containers run.
// Both releases can read the records, because new fields are omitted while they are empty.
func TestDowngradeKeepsNetworksAndContainers(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, downgradeAndUpgrade, releasetest.Last, releasetest.ThirdStable, releasetest.SecondStable,
		releasetest.FirstStable, releasetest.OldestInCluster)
}

func downgradeAndUpgrade(t *testing.T, commit string) {
	t.Helper()
	before, now := releasetest.Build(t, commit), servetest.Program
	h := downgradeHost{newLAN(t)}
	h.host.Exec("sh", "-ec", `ip link add lan2 type veth peer name far2; ip link set lan2 up; ip link set far2 up
		ip link add exbr type bridge; ip addr add 192.168.70.1/24 dev exbr; ip link set exbr up
		ip addr add 10.77.0.3/24 dev lan0; ip route add default via 10.77.0.1`)
	dhcptest.Start(t, dhcptest.Dnsmasq, h.router, h.config)
	h.serve(now)
	pools := map[string][]string{}
	removeContainer := map[string]func(){}
	for _, name := range slices.Sorted(maps.Keys(used)) {
		pools[name] = h.create(name, used[name])
		removeContainer[name] = h.runInNamespace("web", name, pools[name])
	}
	policy := filepath.Join(h.dir, "policy")
	if err := os.WriteFile(policy, []byte("policy=closed\nallow web -> db tcp 5432\nallow lan,internet -> *\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	h.command("policy", "set", servetest.HexID("policy"), policy)
	h.command("expose", servetest.HexID("policy"), "10.45.9.1/16")
	h.command("address", "reserve", "mail", "10.92.0.25")
	written := h.has()

	if commit == releasetest.OldestInCluster {
		h.Stop(t)
		h.Plugin = nil
		h.host.Exec("sh", "-ec", harness.CodeBlock(t, "../../docs/upgrade-before-1.0.md", "nft delete chain netdev"))
	}
	h.serve(before)
	same(t, "gone back", written, h.has())
	for name := range used { // the earlier release can use the networks, too
		removeContainer[name]()
		removeContainer[name] = h.runInNamespace("mail", name, pools[name])
	}
	written = h.has()

	h.serve(now)
	same(t, "forward again", h.has(), written)
	d := statusOf(t, h.Plugin)
	if f := statusWarnings(t, h.Plugin); len(f) > 0 || d.Drift.Repairs > 0 {
		t.Errorf("after the earlier release: %+v, repaired %q", f, d.Drift.Repaired)
	}
	for name := range used {
		removeContainer[name]()
		for _, p := range pools[name] {
			h.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, p))
		}
		h.Must(t, "NetworkDriver.DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, servetest.HexID(name)))
	}
	if d := statusOf(t, h.Plugin); len(d.Networks)+len(d.Endpoints)+len(d.Pools)+len(d.Unclaimed) > 0 {
		t.Errorf("left after all was removed: %+v", d)
	}
	if links := h.host.Exec("ip", "-o", "link"); strings.Contains(links, " wf") {
		t.Errorf("left after all was removed: %s", links)
	}
}

// The release changes while a container runs. The earlier release parses an address range as a group name, so the two
// releases have different subnets in the firewall for the same record.
func TestDeniedRangeSurvivesUpgradeAndDowngrade(t *testing.T) {
	t.Parallel()
	before, now := releasetest.Build(t, "0ed34a03"), servetest.Program
	h := downgradeHost{newLAN(t)}
	h.host.Exec("sh", "-ec", "ip addr add 10.77.0.3/24 dev lan0; ip route add default via 10.77.0.1")
	h.serve(before)
	pools := h.create("range", usedNetwork{subnets: []string{"10.91.0.0/24"}, options: `"deny":"* -> 10.99.0.200-10.99.0.254"`})
	h.run("web", "range", pools)
	for _, program := range []string{now, before, now} {
		h.serve(program)
		tables := h.host.Exec("nft", "list", "table", "inet", "weft")
		if holds := strings.Contains(tables, "10.99.0.200/29"); holds != (program == now) {
			t.Errorf("%s: the range is in the firewall: %v", program, holds)
		}
		if drift := statusOf(t, h.Plugin).Drift; drift.Error != "" {
			t.Errorf("%s: %s", program, drift.Error)
		}
	}
}
