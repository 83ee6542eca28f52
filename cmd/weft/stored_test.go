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
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/overview"
	"github.com/weftnet/weft/internal/servetest"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/tiertest"
	"github.com/weftnet/weft/internal/waittest"
	"github.com/weftnet/weft/ipam/report"
	"github.com/weftnet/weft/ipam/stock"
)

// storedHost is a host with the state that a release left on disk while its containers ran.
type storedHost struct {
	*servetest.Plugin
	name string
	dir  string
	ns   *netnstest.NS
	env  []string
	was  overview.Host // what that release's `weft status` showed
	age  time.Duration // the time since then
	addr []string      // the lines of `ip -br addr`
	link []string      // the lines of `ip -d link`
	// records are those of weft.db before the start.
	records []store.Record
}

// unpackStored unpacks a set from testdata/released. Unless reboot is set, the endpoints' records count as written in
// this boot. age is the age of the other hosts' sets, if there are any.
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
				err = json.Unmarshal(later(b, h.age), &h.was)
			}
		}
		if err != nil {
			t.Fatalf("%s: %v", e.Name, err)
		}
	}
}

var storedTime = regexp.MustCompile(`20\d\d-\d\d-\d\dT[0-9:.]+Z`)

// later shifts all times in a JSON document, so that no lease or binding expires because the set is old.
func later(b []byte, by time.Duration) []byte {
	return storedTime.ReplaceAllFunc(b, func(text []byte) []byte {
		at, err := time.Parse(time.RFC3339Nano, string(text))
		if err != nil {
			return text
		}
		return at.Add(by).AppendFormat(nil, time.RFC3339Nano)
	})
}

// renew shifts the times in the records too, and returns the records of weft.db.
func (h *storedHost) renew(t *testing.T) (records []store.Record) {
	t.Helper()
	files, err := filepath.Glob(h.dir + "/*.db")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		list := recordsOf(t, file)
		list = slices.DeleteFunc(list, func(r store.Record) bool {
			return !json.Valid(r.Value) || strings.HasPrefix(r.Key, "history/") // their keys have the time too
		})
		for i := range list {
			list[i].Value = later(list[i].Value, h.age)
		}
		if list = recordsOf(t, file, list...); filepath.Base(file) == "weft.db" {
			records = list
		}
	}
	return records
}

var foreignLink = regexp.MustCompile(`^(eth0|lan0|dh0|mv0|ip0|exbr)$`)

// wire creates the links that other programs had made on the host, and connects eth0 to the LAN.
func (h *storedHost) wire(lan *netnstest.NS, n int) {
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
			lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name eth0 netns /proc/%d/fd/%d; ip link set p%[1]d master lan up", n, os.Getpid(), h.ns.Fd()))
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

// connect makes the links between the release's bridges and its containers.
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
}

func (h *storedHost) start(t *testing.T) {
	t.Helper()
	h.Plugin = servetest.StartIn(t, h.ns, h.dir, append(h.env, "HISTORY=1000000h")...)
}

// TestStored opens the state that released versions wrote, as an upgrade does with running containers and as a
// reboot does.
func TestStored(t *testing.T) {
	t.Parallel()
	all := [][]string{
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
	for _, hosts := range tiertest.Size(all, short) {
		openStored(t, hosts)
	}
}

// TestStoredKinds is TestStored for links of kinds that many kernels lack.
func TestStoredKinds(t *testing.T) {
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
				h.wire(lan, i)
				if !reboot {
					h.connect(t)
				}
				h.records = h.renew(t)
				if strings.HasSuffix(set, "/etcd-a") {
					startStoredEtcd(t, lan, filepath.Dir(set), h.age)
				}
				h.start(t)
				hosts = append(hosts, h)
			}
			for _, h := range hosts {
				h.check(t, reboot)
			}
			for _, h := range hosts {
				h.checkRecords(t)
			}
		})
	}
}

// check compares the status with that of the release.
func (h *storedHost) check(t *testing.T, reboot bool) {
	t.Helper()
	waittest.For(t, h.name+": the status is that of the release", func() error {
		now := h.Status(t)
		if now.Phase == overview.Failed {
			t.Fatalf("%s: %s", h.name, now.Error)
		}
		if h.was.Phase == "" && now.Phase == overview.Serving { // the set has no status
			return nil
		}
		for i, n := range now.Networks {
			if strings.HasSuffix(n.Warning, "lacks Docker's socket") { // the release had one, and this test has no engine
				now.Networks[i].Warning, now.Networks[i].Remedy = "", ""
			}
			if old := h.was.Instance == ""; n.Unchecked != (old && (n.Mode == "bridge" || n.Mode == "overlay")) {
				t.Fatalf("%s: network %s of mode %s is unchecked: %t", h.name, n.ID, n.Mode, n.Unchecked)
			}
		}
		// Other hosts become reachable after a while.
		if diff := cmp.Diff(h.was, now, storedForm(h.was, reboot)...); diff != "" {
			return fmt.Errorf("the release's (-) and today's (+):\n%s", diff)
		}
		return nil
	})
}

// checkRecords stops the plugin, and checks that no record is missing.
func (h *storedHost) checkRecords(t *testing.T) {
	t.Helper()
	h.Stop(t)
	left := map[string]bool{}
	for _, r := range recordsOf(t, filepath.Join(h.dir, "weft.db")) {
		left[r.Key] = true
	}
	for _, r := range h.records {
		if !left[r.Key] {
			t.Errorf("%s: record %s is gone: %q", h.name, r.Key, r.Value)
		}
	}
}

// storedForm removes the parts of a status that change over time or depend on an engine.
func storedForm(was overview.Host, reboot bool) []cmp.Option {
	left := []string{"Status.Networks.EmptyGroups"} // 7c6e892 did not have it

	if was.Instance == "" { // 0c4fd87 showed no options, counted a pool's size without its range, and assumed an MTU and no gateway
		left = append(left, "Instance", "Status.Networks.Options", "Status.Networks.MTU", "Pools.Size", "Pools.Gateway")
	}
	if reboot {
		left = append(left, "Status.Endpoints", "Status.Networks.Endpoints")
	}
	if reboot || was.Instance == "global" { // the engine tells which container belongs to a service
		left = append(left, "Status.Networks.Services", "Status.Networks.Ports")
	}
	return []cmp.Option{
		cmp.Comparer(func(a, b netip.Addr) bool { return a == b }),
		cmp.Comparer(func(a, b netip.Prefix) bool { return a == b }),
		cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b }),
		cmpopts.EquateEmpty(),
		cmpopts.IgnoreFields(overview.Host{}, "Version", "Commit", "DHCP", "Cluster", "Refused", "RefusedTotal"),
		cmpopts.IgnoreFields(status.Status{}, "Drift", "Guard", "Unclaimed"),
		cmpopts.IgnoreFields(status.Network{}, "Name", "Unchecked"),
		cmpopts.IgnoreFields(status.Endpoint{}, "Container", "State", "Refused"),
		cmpopts.IgnoreFields(report.Pool{}, "DHCP", "Resting", "Stranded"),
		cmpopts.IgnoreFields(stock.Status{}, "Trouble"), // the address server is away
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
	lines := strings.Split(strings.TrimSpace(string(later(text, age))), "\n")
	for kv := range slices.Chunk(lines, 2) {
		if strings.Contains(kv[0], "/alive/") { // this key had an etcd lease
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
