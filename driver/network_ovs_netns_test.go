package driver

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	realkernel "github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// ovsHost is a machine with Open vSwitch, the bridge br0, and the network net1 in it.
type ovsHost struct {
	*machine
	test        *testing.T
	ns          *netnstest.NS
	dir, kind   string // dir has the switch's files, and kind is the type of its data path.
	db, vswitch *exec.Cmd
}

func newOVSHost(t *testing.T, kind string, options map[string]any) *ovsHost {
	t.Helper()
	netnstest.Program(t, "ovs-vswitchd")
	h := &ovsHost{test: t, ns: netnstest.Enter(t), kind: kind}
	if kind == "system" {
		if out, err := netnstest.New(t).Output("ovs-dpctl", "add-dp", "trial"); err != nil {
			netnstest.Lacks(t, "openvswitch", fmt.Errorf("%w: %s", err, out))
		}
	}
	var err error
	if h.dir, err = os.MkdirTemp("", "ovs"); err != nil { //nolint:usetesting // The path of t.TempDir would be too long for sockets.
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(h.dir) })
	h.ns.Exec("env", h.command("ovsdb-tool", "create")...)
	h.startDB()
	h.startSwitch()
	h.addBridge("br0")
	h.machine = newHost(t)
	h.ovsdb = filepath.Join(h.dir, "db.sock")
	h.restart()
	generic := map[string]any{"bridge": "ovs:br0", "probe": "false"}
	maps.Copy(generic, options)
	h.ok("CreateNetwork", h.network(net1, "10.1.0.0/24", generic))
	return h
}

func (h *ovsHost) command(args ...string) []string {
	return append([]string{"OVS_RUNDIR=" + h.dir, "OVS_DBDIR=" + h.dir, "OVS_LOGDIR=" + h.dir, "OVS_SYSCONFDIR=" + h.dir}, args...)
}

func (h *ovsHost) ctl(args string) string {
	h.test.Helper()
	return strings.TrimSpace(h.ns.Exec("env", h.command(strings.Fields("ovs-vsctl --timeout=120 -vconsole:off "+args)...)...))
}

func (h *ovsHost) startDB() {
	h.db = h.ns.Start("env", h.command("ovsdb-server", "--remote=punix:"+filepath.Join(h.dir, "db.sock"))...)
	h.ctl("--retry --no-wait init")
}

func (h *ovsHost) startSwitch() { h.vswitch = h.ns.Start("env", h.command("ovs-vswitchd")...) }

func (h *ovsHost) addBridge(name string) {
	h.ctl("add-br " + name + " -- set bridge " + name + " datapath_type=" + h.kind)
}

// settle waits until ovs-vswitchd has applied the database.
func (h *ovsHost) settle() {
	h.ctl(fmt.Sprint("set bridge br0 external_ids:round=", time.Now().UnixNano()))
}

func kill(c *exec.Cmd) {
	_ = c.Process.Kill()
	_ = c.Wait()
}

func (h *ovsHost) network(id, pool string, generic map[string]any) error {
	_, err := h.d.handleCreateNetwork(h.t.Context(), wire.CreateNetworkRequest{NetworkID: id, Options: map[string]any{plugin.OptionGeneric: generic},
		IPv4Data: []*wire.IPAMData{{Pool: pool, Gateway: strings.Replace(pool, ".0/", ".1/", 1)}}})
	return err
}

// ovsGuest is a container at 10.1.0.N.
type ovsGuest struct {
	*netnstest.NS
	id, port, addr string
}

func (h *ovsHost) create(n int, options map[string]any) (ovsGuest, error) {
	g := ovsGuest{id: strings.Repeat(fmt.Sprintf("%02d", n), 32), addr: fmt.Sprint("10.1.0.", n)}
	g.port = record.HostEnd(g.id)
	_, err := h.d.handleCreateEndpoint(h.t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: g.id, Options: options,
		Interface: &wire.EndpointInterface{Address: g.addr + "/24"}})
	return g, err
}

func (h *ovsHost) run(n int, options map[string]any) ovsGuest {
	h.test.Helper()
	g, err := h.create(n, options)
	h.ok("CreateEndpoint", err)
	joined, err := h.d.handleJoin(h.t.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: g.id})
	h.ok("Join", err)
	g.NS = netnstest.New(h.t)
	g.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(g.addr+"/24"))
	h.settle()
	h.idle("the switch took the port")
	return g
}

func (h *ovsHost) end(g ovsGuest) {
	h.test.Helper()
	_, err := h.d.handleLeave(h.t.Context(), wire.LeaveRequest{NetworkID: net1, EndpointID: g.id})
	if err == nil {
		_, err = h.d.handleDeleteEndpoint(h.t.Context(), wire.DeleteEndpointRequest{NetworkID: net1, EndpointID: g.id})
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

// label changes the labels of a running container, as after a late response from an address server.
func (h *ovsHost) label(g ovsGuest, labels map[string]string) error {
	return h.d.SetLabels(h.t.Context(), netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddr(g.addr), g.id, labels)
}

// name tells the driver a running container's name, as the engine's socket does.
func (h *ovsHost) name(g ovsGuest, name string) error {
	return h.d.withEndpoint(net1, g.id, func(n *network, e *endpoint) error {
		e.container.Names = []string{name}
		return h.d.applyNameLocked(h.t.Context(), n, e)
	})
}

// wantRepair fails the test unless a reconciliation changes something, and the next one has nothing to do.
func (h *ovsHost) wantRepair(what string) {
	h.test.Helper()
	waittest.For(h.t, "repair after "+what, func() error { // Retry, because a stalled OVSDB server counts as unreachable.
		lines, err := h.d.Reconcile(h.t.Context())
		if len(lines) == 0 {
			return errors.Join(errors.New("nothing changed"), err)
		}
		return nil
	})
	h.idle(what)
}

func (h *ovsHost) shows(args, want string) {
	h.test.Helper()
	if got := strings.Join(strings.Fields(h.ctl(args)), " "); got != want {
		h.t.Errorf("ovs-vsctl %s: %s, want %s", args, got, want)
	}
}

func refusedWith(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v, want an error with %q", err, words)
	}
}

// transfer sends bytes by TCP, and returns the rate in bits per second. A slow machine only lowers it.
func transfer(t *testing.T, from, to ovsGuest, size int) float64 {
	t.Helper()
	var l net.Listener
	var c net.Conn
	var err error
	to.Do(func() { l, err = new(net.ListenConfig).Listen(t.Context(), "tcp", to.addr+":0") })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	waittest.For(t, "a connection", func() error { // Retry, because the switch may not be forwarding yet.
		from.Do(func() {
			c, err = (&net.Dialer{Timeout: waittest.Timeout}).DialContext(t.Context(), "tcp", l.Addr().String())
		})
		return err
	})
	start := time.Now()
	go func() {
		_, _ = c.Write(make([]byte, size))
		_ = c.Close()
	}()
	in, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = in.Close() }()
	_ = in.SetDeadline(start.Add(waittest.Timeout))
	if n, err := io.Copy(io.Discard, in); err != nil || int(n) != size {
		t.Fatalf("%d of %d bytes: %v", n, size, err)
	}
	return float64(size) * 8 / time.Since(start).Seconds()
}

// silent fails the test if an address replies to a container, even by refusing the connection.
func silent(t *testing.T, from ovsGuest, addr string) {
	t.Helper()
	from.Do(func() {
		err := dialTCP(t.Context(), "", addr+":9", false)
		if err == nil || strings.Contains(err.Error(), "refused") {
			t.Errorf("%s reaches %s: %v", from.addr, addr, err)
		}
	})
}

// TestOVSAppliesVLANsAndRatesAcrossRestarts checks VLANs, rates and restarts of the switch, on both data paths.
func TestOVSAppliesVLANsAndRatesAcrossRestarts(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"netdev", "system"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			h := newOVSHost(t, kind, map[string]any{"vlan": "10", "trunks": "30+20"})
			rates := map[string]any{"rate_in": "4mbit", "rate_out": "2mbit"}
			if kind == "netdev" {
				_, err := h.create(9, rates)
				refusedWith(t, err, "userspace data path")
				h.idle("a refusal")
				delete(rates, "rate_out")
			}
			a, b, other := h.run(2, nil), h.run(3, rates), h.run(4, map[string]any{"vlan": "11"})
			h.shows("get port "+a.port+" tag trunks vlan_mode", "10 [20, 30] native-untagged")
			limited := func(after string) {
				t.Helper()
				in, out := transfer(t, a, b, 250e3), transfer(t, b, a, 125e3)
				t.Logf("%s: %.2f Mbit/s in, %.2f out", after, in/1e6, out/1e6)
				if in > 4.6e6 || kind == "system" && out > 2.5e6 {
					t.Errorf("%s: above the limits %v", after, rates)
				}
				h.idle(after)
			}
			limited("the start")
			silent(t, a, other.addr)
			runIP(t, "addr", "add", "10.1.0.99/32", "dev", "lo")
			runIP(t, "route", "add", a.addr, "dev", a.port)
			silent(t, a, "10.1.0.99") // The host must not be reachable through the container's port.

			kill(h.db)
			kill(h.vswitch)
			h.startDB()
			h.startSwitch()
			h.settle()
			h.restart()
			limited("a restart of everything")

			kill(h.db)
			if err := os.Remove(filepath.Join(h.dir, "conf.db")); err != nil {
				t.Fatal(err)
			}
			kill(h.vswitch)
			h.ns.Exec("env", h.command("ovsdb-tool", "create")...)
			h.startDB()
			h.startSwitch()
			_, err := h.d.Reconcile(t.Context())
			refusedWith(t, err, "ovs-vsctl add-br br0")
			h.addBridge("br0")
			h.wantRepair("a lost database")
			h.settle()
			limited("a lost database")

			for _, g := range []ovsGuest{a, b, other} {
				h.end(g)
			}
			h.shows("list-ports br0 -- list qos", "")
			h.idle("the end")
		})
	}
}

func TestOVSPortsKeepLabelsAndAreRepaired(t *testing.T) {
	t.Parallel()
	h := newOVSHost(t, "netdev", nil)
	h.addBridge("br1")
	h.ctl("add-port br0 guest -- set interface guest type=internal external_ids:iface-id=taken")
	h.ctl("add-port br0 second -- set interface second type=internal -- set port second external_ids:weft-instance=global")
	a, b := h.run(2, map[string]any{"vlan": "7", "rate_in": "1gbit"}), h.run(3, nil)
	ids := func(g ovsGuest, keys ...string) string {
		return "--if-exists get interface " + g.port + " external_ids:" + strings.Join(keys, " external_ids:")
	}
	mac := strings.Fields(a.Exec("ip", "-br", "link", "show", "eth0"))[2]
	h.shows(ids(a, "endpoint", "attached-mac"), `"`+a.id+`" "`+mac+`"`)
	h.shows("--bare --columns=name find interface external_ids:network="+net1+" name="+a.port, a.port)

	h.ok("labels", h.label(a, map[string]string{"iface-id": "first", "iface-status": "active"}))
	h.ctl("set interface " + a.port + " external_ids:ovn-installed=yes -- set port " + b.port + " tag=5")
	h.idle("a controller's changes")
	h.ok("another's labels", h.d.SetLabels(t.Context(), netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddr(b.addr), a.id, nil))
	h.shows(ids(a, "iface-id"), "first")
	h.ok("no labels", h.label(a, nil))
	h.shows(ids(a, "iface-id", "iface-status", "ovn-installed"), "yes")
	h.ok("other labels", h.label(a, map[string]string{"iface-id": "mine"}))
	h.shows(ids(a, "iface-id", "iface-status", "ovn-installed"), "mine yes")
	for _, id := range []string{"taken", "mine"} {
		refusedWith(t, h.label(b, map[string]string{"iface-id": id}), "another port in Open vSwitch has iface-id "+id)
	}
	h.idle("refused labels")
	h.ok("a late name", h.name(b, "web"))
	h.restart()
	h.shows(ids(b, "container")+" -- get port "+b.port+" tag", "web 5")

	for _, damage := range []string{"del-port P", "set port P tag=8", "set port P trunks=9", "remove interface P external_ids iface-id",
		"set interface P external_ids:attached-mac=none", "del-port P -- add-port br1 P external_ids:weft-instance=local"} {
		h.ctl(strings.ReplaceAll(damage, "P", a.port))
		h.wantRepair(damage)
		h.shows("port-to-br "+a.port+" -- get port "+a.port+" tag trunks -- "+ids(a, "iface-id")+" -- --columns=type list qos",
			"br0 7 [] mine type : linux-noop")
	}

	// weft leaves alone a port that another program added under the name of weft's port.
	h.ctl("del-port " + b.port + " -- add-port br1 " + b.port)
	var err error
	waittest.Until(t, "repair fails", func() bool { // Retry, because a stalled OVSDB server counts as unreachable.
		_, err = h.d.Reconcile(t.Context())
		return err != nil
	})
	refusedWith(t, err, "constraint violation")
	h.end(b)
	h.end(a)
	h.idle("the end")
	h.shows("list-ports br0 -- list-ports br1 -- list qos", "guest second "+b.port)
}

// TestUnreachableOVSBlocksOnlyNewContainers checks that an OVSDB server that has ended, or hangs, stops nothing but new
// containers in the switch.
func TestUnreachableOVSBlocksOnlyNewContainers(t *testing.T) {
	t.Parallel()
	h := newOVSHost(t, "netdev", nil)
	a, b, c := h.run(2, nil), h.run(3, map[string]any{"rate_in": "1gbit"}), h.run(4, nil)
	h.ok("labels", h.label(a, map[string]string{"iface-id": "again"}))
	h.ok("another network", h.network(net2, "10.2.0.0/24", nil))
	repairsOthers := func() {
		t.Helper()
		runIP(t, "link", "del", record.BridgeName(net2))
		_, err := h.d.Reconcile(t.Context())
		refusedWith(t, err, "no response from Open vSwitch")
		runIP(t, "link", "show", record.BridgeName(net2))
	}
	if err := h.db.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	repairsOthers()
	kill(h.db)
	h.restart()
	repairsOthers()
	_, err := h.create(5, nil)
	refusedWith(t, err, `create manager target=\"punix:`)
	refusedWith(t, h.name(c, "late"), "no response from Open vSwitch")
	h.end(a)
	h.end(b)
	h.startDB()
	h.ok("the iface-id of a port that is left over", func() error {
		err := h.label(c, map[string]string{"iface-id": "again"})
		h.wantRepair("ports that are left over")
		return err
	}())
	h.shows("list-ports br0 -- list qos", c.port)
	h.shows("--if-exists get interface "+c.port+" external_ids:container", "late")
}

// TestOVSUninstallAdviceRemovesLeftoverPorts runs the command that the warning about leftover ports gives.
func TestOVSUninstallAdviceRemovesLeftoverPorts(t *testing.T) {
	t.Parallel()
	h := newOVSHost(t, "netdev", nil)
	h.ctl("add-port br0 second -- set interface second type=internal -- set port second external_ids:weft-instance=global")
	h.ctl("create qos type=linux-htb external_ids:weft-port=global/second")
	for n, options := range []map[string]any{nil, {"rate_in": "1gbit"}} {
		_, err := h.create(2+n, options)
		h.ok("CreateEndpoint", err)
	}
	log, logged := logtest.NewNullLogger()
	// Like the uninstall command, this kernel has no OVSDB socket.
	k, err := realkernel.New(realkernel.Config{Instance: datapath.DefaultInstance, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if _, err := k.Uninstall(t.Context()); err != nil || logged.LastEntry() == nil {
		t.Fatalf("no warning: %v", err)
	}
	_, command, _ := strings.Cut(logged.LastEntry().Message, ": ")
	h.ns.Exec("env", h.command("sh", "-c", command)...)
	h.shows("list-ports br0 -- --columns=type list qos", "second type : linux-htb")
	h.wantRepair("uninstall")
}

func TestOVSRefusesUnsupportedOptions(t *testing.T) {
	t.Parallel()
	h := newOVSHost(t, "netdev", nil)
	for options, words := range map[string]string{
		"bridge=ovs:br9":                "ovs-vsctl add-br br9",
		"bridge=br0":                    "-o bridge=ovs:br0",
		"bridge=ovs:":                   "not an interface name",
		"vlan=10":                       "need a network with -o bridge=ovs:NAME",
		"bridge=ovs:br0 vlan=4095":      "from 1 to 4094",
		"bridge=ovs:br0 vlan=1,2":       "from 1 to 4094",
		"bridge=ovs:br0 trunks=1,x":     "10,20",
		"bridge=ovs:br0 antispoof=true": "antispoof: frames in Open vSwitch",
		"bridge=ovs:br0 policy=closed":  "do not pass the host's firewall",
		"bridge=ovs:br0 com.docker.network.bridge.enable_icc=false":          "do not pass the host's firewall",
		"bridge=ovs:br0 com.docker.network.bridge.enable_ip_masquerade=true": "do not pass the host's firewall",
		"bridge=ovs:br0 discovery=mdns":                                      "discovery",
		"bridge=ovs:br0 reply=same":                                          "has no effect",
	} {
		generic := map[string]any{}
		for o := range strings.FieldsSeq(options) {
			k, v, _ := strings.Cut(o, "=")
			generic[k] = v
		}
		refusedWith(t, h.network(net2, "10.2.0.0/24", generic), words)
	}
	for option, words := range map[string]string{
		"antispoof=true": "antispoof: frames", "group=web": "groups", "allowed_addresses=10.1.0.77": "no effect",
		"dscp=ef": "userspace",
	} {
		k, v, _ := strings.Cut(option, "=")
		_, err := h.create(9, map[string]any{k: v})
		refusedWith(t, err, words)
	}
	g := h.run(2, nil)
	_, err := h.d.handleProgram(t.Context(), plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: g.id, Options: realPorts})
	refusedWith(t, err, "use the container's own address, or remove -p")
	refusedWith(t, h.d.SetAntispoof(t.Context(), net1, true), "antispoof: frames")
	refusedWith(t, h.d.setPolicyLocked(t.Context(), h.d.lookup(net1), record.PolicyChange{Policy: policy.Policy{Closed: true}, Set: 1}, NetworkDescription{}),
		"do not pass the host's firewall")
	h.ok("antispoof off", h.d.SetAntispoof(t.Context(), net1, false))
	h.shows("list-ports br0", g.port)
}
