package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// storedHost is a host with the state that a release left on disk while its containers ran.
type storedHost struct {
	*servetest.Plugin
	name string
	dir  string
	ns   *netnstest.NS
	env  []string
	was  hoststatus.Host // the status that `weft status` of the earlier release showed
	age  time.Duration   // age is the time since the release wrote the state.
	addr []string        // addr has the lines of `ip -br addr`.
	link []string        // link has the lines of `ip -d link`.
	// records are the records in weft.db before the plugin starts.
	records []store.Record
}

// unpackStored unpacks one host's saved state from testdata/released. Unless reboot is set, the endpoints' records
// count as written in this boot. age is the age of the other hosts' states, if there are any.
func unpackStored(t *testing.T, set string, reboot bool, age time.Duration) *storedHost {
	t.Helper()
	h := &storedHost{name: set, age: age, dir: t.TempDir(), ns: netnstest.New(t)}
	f, err := os.Open(filepath.Join("testdata/released", set+".tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		e, err := r.Next()
		if errors.Is(err, io.EOF) {
			return h
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		dir, name := filepath.Split(e.Name)
		switch {
		case dir == "state/" && name != "":
			if strings.HasPrefix(name, "run-") && !reboot {
				name = "run-" + string(bytes.TrimSpace(boot)) + ".db"
			}
			err = os.WriteFile(filepath.Join(h.dir, name), b, 0o600)
		case name == "settings.txt":
			h.env = strings.Fields(string(b))
		case name == "addr.txt":
			h.addr = strings.Split(string(b), "\n")
		case name == "link.txt.gz":
			var plain *gzip.Reader
			if plain, err = gzip.NewReader(bytes.NewReader(b)); err == nil {
				b, err = io.ReadAll(plain)
			}
			h.link = strings.Split(string(b), "\n")
		case name == "status.json":
			if err = json.Unmarshal(b, &h.was); err == nil {
				if h.age == 0 {
					h.age = time.Since(h.was.Drift.Checked)
				}
				err = json.Unmarshal(shiftTimes(b, h.age), &h.was)
			}
		}
		if err != nil {
			t.Fatalf("%s: %v", e.Name, err)
		}
	}
}

var storedTime = regexp.MustCompile(`20\d\d-\d\d-\d\dT[0-9:.]+Z`)

// shiftTimes shifts all times in a JSON document, so that no lease or binding expires because the saved state is old.
func shiftTimes(b []byte, by time.Duration) []byte {
	return storedTime.ReplaceAllFunc(b, func(text []byte) []byte {
		at, err := time.Parse(time.RFC3339Nano, string(text))
		if err != nil {
			return text
		}
		return at.Add(by).AppendFormat(nil, time.RFC3339Nano)
	})
}

// shiftTimeInKey shifts the network's time of creation, with which the key of a saved policy ends.
func shiftTimeInKey(key string, by time.Duration) string {
	network, last := path.Split(key)
	created, err := strconv.ParseInt(last, 10, 64)
	if err != nil || !strings.HasPrefix(key, "saved-policy/") {
		return key
	}
	return network + strconv.FormatInt(created+by.Nanoseconds(), 10)
}

// shiftRecordTimes shifts the times in the host's databases by its age, and returns the records of weft.db.
func (h *storedHost) shiftRecordTimes(t *testing.T) (records []store.Record) {
	t.Helper()
	files, err := filepath.Glob(h.dir + "/*.db")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		list := recordsOf(t, file)
		list = slices.DeleteFunc(list, func(r store.Record) bool {
			return !json.Valid(r.Value) || strings.HasPrefix(r.Key, "history/") // History records have the time in their keys too.
		})
		var change store.Batch
		for _, r := range list {
			key := shiftTimeInKey(r.Key, h.age)
			if key != r.Key {
				change.Delete = append(change.Delete, r.Key)
			}
			change.Set = append(change.Set, store.Record{Key: key, Value: shiftTimes(r.Value, h.age)})
		}
		list = recordsAfter(t, file, change)
		if filepath.Base(file) == "weft.db" {
			records = list
		}
	}
	return records
}

var foreignLink = regexp.MustCompile(`^(eth0|lan0|dh0|mv0|ip0|exbr)$`)

// createForeignLinks creates the links that other programs had made on the host, and connects eth0 to the LAN.
func (h *storedHost) createForeignLinks(lan *netnstest.NS, n int) {
	var cmds []string
	for _, l := range h.addr {
		f := strings.Fields(l)
		if len(f) < 2 {
			continue
		}
		name, _, _ := strings.Cut(f[0], "@")
		if !foreignLink.MatchString(name) {
			continue
		}
		switch name {
		case "eth0":
			lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name eth0 netns /proc/%d/fd/%d; "+
				"ip link set p%[1]d master lan up", n, os.Getpid(), h.ns.Fd()))
		case "exbr":
			cmds = append(cmds, "ip link add exbr type bridge")
		default:
			cmds = append(cmds, fmt.Sprintf("ip link add %s type veth peer name peer-%[1]s; ip link set peer-%[1]s up", name))
		}
		for _, a := range f[2:] {
			if !strings.HasPrefix(a, "fe80:") {
				cmds = append(cmds, "ip addr add "+a+" dev "+name+" nodad")
			}
		}
		cmds = append(cmds, "ip link set "+name+" up")
	}
	h.ns.Exec("sh", "-ec", strings.Join(cmds, "\n"))
}

var containerLink = regexp.MustCompile(`^\d+: (wfv\w+)@.* group (\d+)`)

// connect makes the links between the release's networks and its containers.
func (h *storedHost) connect(t *testing.T) {
	t.Helper()
	containers, cmds := netnstest.New(t), []string{}
	for _, l := range h.link {
		if m := containerLink.FindStringSubmatch(l); m != nil {
			cmds = append(cmds, fmt.Sprintf("ip link add %s group %s type veth peer name %s netns /proc/%d/fd/%d; ip link set %[1]s up",
				m[1], m[2], strings.Replace(m[1], "wfv", "eth", 1), os.Getpid(), containers.Fd()))
		}
	}
	if len(cmds) > 0 {
		h.ns.Exec("sh", "-ec", strings.Join(cmds, "\n"))
	}
	h.createSubInterfaces(containers)
}

// createSubInterfaces gives the containers on LANs the interfaces for which a start searches. Their parent is a
// stand-in, because the plugin has yet to create its VLANs.
func (h *storedHost) createSubInterfaces(containers *netnstest.NS) {
	h.ns.Exec("ip", "link", "add", "parent0", "type", "veth", "peer", "name", "peer-parent0")
	namespace := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), containers.Fd())
	onParent := map[string]bool{}
	for _, n := range h.was.Networks {
		onParent[n.ID] = n.Mode == "macvlan" || n.Mode == "ipvlan"
	}
	for i, e := range h.was.Endpoints {
		if !onParent[e.Network] {
			continue
		}
		name := fmt.Sprintf("sub%d", i)
		h.ns.Exec("ip", "link", "add", name, "link", "parent0", "type", "macvlan")
		h.ns.Exec("ip", "link", "set", name, "netns", namespace)
		for _, a := range e.Addrs {
			containers.Exec("ip", "addr", "add", a.String(), "dev", name)
		}
	}
}

func (h *storedHost) start(t *testing.T) {
	t.Helper()
	h.Plugin = servetest.StartIn(t, h.ns, h.dir, append(h.env, "HISTORY=1000000h")...)
}

// TestUpgradeLoadsStateOfEarlierReleases opens the state that released versions wrote, as an upgrade does with running containers and as a
// reboot does.
//
//tier:essential the stored sets of all releases
func TestUpgradeLoadsStateOfEarlierReleases(t *testing.T) {
	t.Parallel()
	all := [][]string{
		{"2981d00/forgotten-a", "2981d00/forgotten-b"},
		{"1035d88/no-default-route"},
		{"2048f66/stored-policies"}, {"2048f66/peers-a", "2048f66/peers-b", "2048f66/peers-joined"},
		{"2a49770/engine-29.6"},
		{"3986598/engine-29.6"},
		{"f16399c/engine-29.6"}, {"f16399c/no-default-route"}, {"f16399c/no-password"}, {"f16399c/saved-policies"},
		{"f16399c/peers-a", "f16399c/peers-b", "f16399c/peers-joined"}, {"f16399c/vpn-a", "f16399c/vpn-b"},
		{"229022a/changed-mac"},
		{"4c402b6/between-bridges"},
		{"22188a0/network-names"},
		{"4218aa6/last-groups"},
		{"f7c106b/lan-changes"},
		{"e9ad47f/pins"},
		{"f91ce34/peers-a", "f91ce34/peers-b", "f91ce34/peers-joined"}, {"f91ce34/left"},
		{"f91ce34/swarm-manager", "f91ce34/swarm-worker"}, {"f91ce34/swarm-lan"},
		{"ddeeaa6/identities"},
		{"967e5f8/closed-ports"},
		{"cad2f22/engine-20.10"},
		{"5435eab/engine-20.10"},
		{"f3ca8ff/engine-20.10"},
		{"302bc0c/engine-20.10"}, {"302bc0c/names"}, {"302bc0c/reinstalled"}, {"302bc0c/etcd-a", "302bc0c/etcd-b"},
		{"b31ba8b/engine-20.10"}, {"56b52dc/engine-20.10"}, {"e9fc855/engine-20.10"},
		{"278611b/engine-20.10"}, {"278611b/names"}, {"278611b/peers-a", "278611b/peers-b", "278611b/peers-joined"},
		{"278611b/etcd-a", "278611b/etcd-b"}, {"278611b/swarm-manager", "278611b/swarm-worker"},
		{"7c6e892/engine-20.10"}, {"7c6e892/names"}, {"7c6e892/peers-a", "7c6e892/peers-b", "7c6e892/peers-joined"},
		{"7c6e892/etcd-a", "7c6e892/etcd-b"}, {"7c6e892/swarm-manager", "7c6e892/swarm-worker"},
		{"3d8bfdb/engine-20.10"}, {"3d8bfdb/engine-28.5"}, {"3d8bfdb/names"},
		{"3d8bfdb/peers-a", "3d8bfdb/peers-b", "3d8bfdb/peers-joined"},
		{"3d8bfdb/etcd-a", "3d8bfdb/etcd-b"},
		{"3d8bfdb/swarm-manager", "3d8bfdb/swarm-worker"},
		{"0c4fd87/engine-20.10"}, {"0c4fd87/macvlan-host-access"}, {"0c4fd87/names"}, {"0c4fd87/etcd-a", "0c4fd87/etcd-b"},
		{"0c4fd87/peers-a", "0c4fd87/peers-b"}, {"0c4fd87/swarm-manager", "0c4fd87/swarm-worker"},
	}
	short := [][]string{{"b31ba8b/engine-20.10"}, {"3d8bfdb/engine-28.5"}, {"3d8bfdb/swarm-manager", "3d8bfdb/swarm-worker"}}
	for _, hosts := range tiertest.Size(t, all, short) {
		openStored(t, hosts)
	}
}

// The test loads released states with ipvlan, VLAN, dummy and WireGuard links, which many kernels lack.
func TestUpgradeLoadsStateWithOptionalLinkKinds(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"ipvlan", "vlan", "dummy", "wireguard"} {
		netnstest.Needs(t, kind)
	}
	openStored(t, []string{"3d8bfdb/kernel-kinds-a", "3d8bfdb/kernel-kinds-b"})
}

func openStored(t *testing.T, sets []string) {
	t.Helper()
	for _, reboot := range []bool{false, true} {
		t.Run(sets[0]+map[bool]string{false: " upgraded", true: " rebooted"}[reboot], func(t *testing.T) {
			t.Parallel()
			lan := netnstest.New(t)
			lan.Exec("sh", "-ec", "ip link add lan type bridge; ip link set lan up; ip addr add 10.99.0.254/24 dev lan")
			var hosts []*storedHost
			var age time.Duration
			for i, set := range sets {
				h := unpackStored(t, set, reboot, age)
				age = h.age
				h.createForeignLinks(lan, i)
				if !reboot {
					h.connect(t)
				}
				h.records = h.shiftRecordTimes(t)
				if !reboot {
					h.moveSwarmRecordsToThisBoot(t)
				}
				if strings.HasSuffix(set, "/etcd-a") {
					startStoredEtcd(t, lan, filepath.Dir(set), h.age)
				}
				h.start(t)
				hosts = append(hosts, h)
			}
			if reboot && slices.ContainsFunc(hosts[0].records, isSwarmRecord) {
				for _, h := range hosts {
					h.checkSwarmNetworksDropped(t)
				}
				return
			}
			for _, h := range hosts {
				h.check(t, reboot)
			}
			for _, h := range hosts {
				h.checkRecords(t)
				if strings.HasSuffix(h.name, "/reinstalled") {
					h.checkReinstalled(t)
				}
				if slices.ContainsFunc(h.was.Pools, func(p poolstatus.Pool) bool { return p.Tenant() != "" }) {
					h.checkTenants(t)
				}
			}
		})
	}
}

// check compares the plugin's status with the status that the release showed.
func (h *storedHost) check(t *testing.T, reboot bool) {
	t.Helper()
	waittest.For(t, h.name+": the status is that of the release", func() error {
		now := statusOf(t, h.Plugin)
		if now.Phase == hoststatus.Failed {
			t.Fatalf("%s: %s", h.name, now.Error)
		}
		if h.was.Phase == "" && now.Phase == hoststatus.Serving { // The saved state includes no status.
			return nil
		}
		for i, n := range now.Networks {
			if strings.HasSuffix(n.Warning, "lacks Docker's socket") { // The release had Docker's socket, and this test has no Docker.
				now.Networks[i].Warning, now.Networks[i].Remedy = "", ""
			}
			if old := h.was.Instance == ""; n.Unchecked != (old && (n.Mode == "bridge" || n.Mode == "overlay")) {
				t.Fatalf("%s: network %s of mode %s is unchecked: %t", h.name, n.ID, n.Mode, n.Unchecked)
			}
		}
		// After the start, the other hosts take a while to become reachable.
		if diff := cmp.Diff(h.was, now, statusCompareOptions(h.was, reboot)...); diff != "" {
			return fmt.Errorf("the release's (-) and today's (+):\n%s", diff)
		}
		return nil
	})
}

// checkRecords stops the plugin, and checks that no record is missing.
func (h *storedHost) checkRecords(t *testing.T) {
	t.Helper()
	h.Stop(t)
	left, policies := map[string]bool{}, map[string]bool{}
	for _, r := range recordsOf(t, filepath.Join(h.dir, "weft.db")) {
		left[r.Key] = true
		if strings.HasPrefix(r.Key, "policy/") {
			policies[policyIn(t, r)] = true
		}
	}
	isConverted := regexp.MustCompile(`^(saved-policy/|network-name/|kept-ports/.*/$)`)
	for _, r := range h.records {
		switch {
		case !isConverted.MatchString(r.Key) && !left[r.Key]:
			t.Errorf("%s: record %s is gone: %q", h.name, r.Key, r.Value)
		case isConverted.MatchString(r.Key) && (left[r.Key] || policyIn(t, r) != "" && !policies[policyIn(t, r)]):
			t.Errorf("%s: record %s has not become a stored policy: %q", h.name, r.Key, r.Value)
		}
	}
}

// policyIn returns the policy in a record of any release, in one spelling, or "".
func policyIn(t *testing.T, r store.Record) string {
	t.Helper()
	match := regexp.MustCompile(`"Policy":("policy=[^"]*")`).FindSubmatch(r.Value)
	if match == nil {
		return ""
	}
	var text string
	if err := json.Unmarshal(match[1], &text); err != nil {
		t.Fatal(err)
	}
	p, err := policy.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	p.Egress = p.Leaving()
	return p.String()
}

// checkReinstalled checks that the saved state of a reinstalled plugin has the records that only a reinstallation
// leaves, and that they take effect. It starts the plugin again, because requests delete some of them.
func (h *storedHost) checkReinstalled(t *testing.T) {
	t.Helper()
	for _, prefix := range []string{"ipam/kept/", "kept-ports/", "host/copies"} {
		if !slices.ContainsFunc(h.records, func(r store.Record) bool { return strings.HasPrefix(r.Key, prefix) }) {
			t.Errorf("%s: no record %s", h.name, prefix)
		}
	}
	h.start(t)
	h.AwaitServing(t)
	now := statusOf(t, h.Plugin)
	if len(now.RemovedNetworkPorts) != 1 || now.RemovedNetworkPorts[0].LostPolicy == "" {
		t.Errorf("%s: want ports that stay closed, got %+v", h.name, now.RemovedNetworkPorts)
	}
	if len(now.RemovedPolicies) == 0 {
		t.Errorf("%s: no policy waits", h.name)
	}
	for _, c := range []struct{ pool, name, want string }{
		{"10.92.0.0/24", "down", "10.92.0.3/24"},  // The container gets the address that it had in the removed network.
		{"10.93.0.0/24", "new", "10.93.0.200/24"}, // The address is in the range, but not in the range's largest prefix.
	} {
		at := slices.IndexFunc(now.Pools, func(p poolstatus.Pool) bool { return p.Pool == c.pool })
		if at < 0 {
			t.Fatalf("%s: no pool %s", h.name, c.pool)
		}
		request := fmt.Sprintf(`{"PoolID":%q,"Options":{"com.docker.network.endpoint.name":%q}}`, now.Pools[at].ID, c.name)
		if got := h.Must(t, "IpamDriver.RequestAddress", request)["Address"]; got != c.want {
			t.Errorf("%s: %s gets %v, want %s", h.name, c.name, got, c.want)
		}
	}
}

// checkTenants checks that two tenants of one subnet still assign their addresses separately. The release that added
// tenants also marks the LAN networks in whose subnet the host has been.
func (h *storedHost) checkTenants(t *testing.T) {
	t.Helper()
	if !slices.ContainsFunc(h.records, func(r store.Record) bool { return strings.HasPrefix(r.Key, "onlink/") }) {
		t.Errorf("%s: no record onlink/", h.name)
	}
	h.start(t)
	h.AwaitServing(t)
	for _, tenant := range []string{"red", "blue"} {
		request := fmt.Sprintf(`{"PoolID":"tenant=%s,10.233.0.0/24","Address":"10.233.0.99"}`, tenant)
		if got := h.Must(t, "IpamDriver.RequestAddress", request)["Address"]; got != "10.233.0.99/24" {
			t.Errorf("%s: tenant %s gets %v", h.name, tenant, got)
		}
	}
}

// statusCompareOptions returns the comparison options that ignore the parts of a status that change over time or depend on
// Docker.
func statusCompareOptions(was hoststatus.Host, reboot bool) []cmp.Option {
	left := []string{"Status.Networks.EmptyGroups"} // Release 7c6e892 did not have EmptyGroups.

	if was.Instance == "" { // Release 0c4fd87 showed no options, counted a pool's size without its range, and assumed an MTU and no gateway.
		left = append(left, "Instance", "Status.Networks.Options", "Status.Networks.MTU", "Pools.Size", "Pools.Gateway")
	}
	if !slices.ContainsFunc(was.Networks, func(n status.Network) bool { return n.PolicyByCommand }) { // Release b31ba8b did not have PolicyByCommand.
		left = append(left, "Status.Networks.PolicyByCommand")
	}
	if !slices.ContainsFunc(was.Endpoints, func(e status.Endpoint) bool { return len(e.AllowedAddrs) > 0 }) { // Release b31ba8b did not have AllowedAddrs.
		left = append(left, "Status.Endpoints.AllowedAddrs")
	}
	if !slices.ContainsFunc(was.Endpoints, func(e status.Endpoint) bool { return e.Router.IsValid() }) { // Release e9ad47f did not have these.
		left = append(left, "Status.Endpoints.Router", "Status.Networks.Subnets.FollowsRouter", "IdleLeases")
	}
	if !slices.ContainsFunc(was.Networks, func(n status.Network) bool { return len(n.BypassedLimits) > 0 }) { // Release 1.3.0 did not have these.
		left = append(left, "Status.Networks.BypassedLimits", "Status.Networks.EngineEgressReason", "Status.Networks.SubnetOverlaps")
	}
	if reboot {
		left = append(left, "Status.Endpoints", "Status.Networks.Endpoints")
	}
	if reboot || was.Instance == "global" { // Only Docker knows which container belongs to a service.
		left = append(left, "Status.Networks.Services", "Status.Networks.Ports")
	}
	storesPolicies := slices.ContainsFunc(was.Networks, func(n status.Network) bool { return n.PolicyStoredAs != "" })
	policyField := regexp.MustCompile(`\.(RemovedPolicies|LostPolicy|LostPolicyOf|PolicyStoredAs|PolicyOverridesCompose)$`)
	// Releases up to 1.3.0 do not report a network's default binding.
	hadBinding := slices.ContainsFunc(was.Networks, func(n status.Network) bool { return n.Options[status.HostBinding] != "" })
	return []cmp.Option{
		cmpopts.IgnoreMapEntries(func(key, _ string) bool { return key == status.HostBinding && !hadBinding }),
		cmp.Comparer(func(a, b netip.Addr) bool { return a == b }),
		cmp.Comparer(func(a, b netip.Prefix) bool { return a == b }),
		cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b }),
		cmpopts.EquateEmpty(),
		cmpopts.IgnoreFields(hoststatus.Host{}, "Version", "Commit", "HostID", "DNSServers", "DHCP", "Cluster", "Refused", "RefusedTotal"),
		cmpopts.IgnoreFields(status.Status{}, "Drift", "Guard", "Unclaimed"),
		cmpopts.IgnoreFields(status.Network{}, "Name", "Unchecked"),
		cmpopts.IgnoreFields(status.Network{}, "LostPolicy", "LostPolicyOf"), // They depend on the name in Docker.
		cmpopts.IgnoreFields(status.Endpoint{}, "Container", "State", "Refused"),
		cmpopts.IgnoreFields(status.Endpoint{}, "DNSAfterRestart", "OutsideClients"), // They compare with the routes that today's release gives.
		cmpopts.IgnoreFields(poolstatus.Pool{}, "DHCP", "Resting", "Stranded"),
		cmpopts.IgnoreFields(poolstatus.Pool{}, "OtherBlocks", "PreviousOnly"), // They depend on which hosts have exchanged maps so far.
		cmpopts.IgnoreFields(poolstatus.Server{}, "Warning"),                   // The address server is unreachable in this test.
		// Releases up to 1.0.0 do not report it.
		cmpopts.IgnoreFields(status.Endpoint{}, "PublishedFor"),
		// Releases up to 1.3.0 do not report it.
		cmpopts.IgnoreFields(status.Network{}, "PolicyAdopted"),
		// Releases up to 1.4.0 show the policies of removed networks in other ways; see checkRecords.
		cmp.FilterPath(func(p cmp.Path) bool { return !storesPolicies && policyField.MatchString(p.String()) }, cmp.Ignore()),

		cmp.FilterPath(func(p cmp.Path) bool { return slices.Contains(left, p.String()) }, cmp.Ignore()),
	}
}

// startStoredEtcd starts an etcd with the keys of a release, on the LAN.
func startStoredEtcd(t *testing.T, lan *netnstest.NS, release string, age time.Duration) {
	t.Helper()
	const url = "http://10.99.0.254:2379"
	curl := netnstest.Program(t, "curl")
	lan.Start(netnstest.Program(t, "etcd"), "--data-dir", t.TempDir(), "--unsafe-no-fsync", "--logger=zap", "--log-level=error",
		"--listen-client-urls", url, "--advertise-client-urls", url)
	text, err := os.ReadFile(filepath.Join("testdata/released", release, "etcd.txt"))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(shiftTimes(text, age))), "\n")
	for kv := range slices.Chunk(lines, 2) {
		if strings.Contains(kv[0], "/alive/") { // Skip the keys that had an etcd lease.
			continue
		}
		body, err := json.Marshal(struct {
			Key   []byte `json:"key"`
			Value []byte `json:"value"`
		}{[]byte(kv[0]), []byte(kv[1])})
		if err != nil {
			t.Fatal(err)
		}
		waittest.For(t, "etcd stores "+kv[0], func() error {
			if out, err := lan.Output(curl, "--disable", "--noproxy", "*", "-sS", "--fail", "-d", string(body), url+"/v3/kv/put"); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}
