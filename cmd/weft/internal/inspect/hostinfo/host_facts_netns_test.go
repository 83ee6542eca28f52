package hostinfo

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/nft"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

type forward = nft.Forward

func quiet() *logrus.Logger {
	l := logrus.New()
	l.SetOutput(io.Discard)
	return l
}

func read(t *testing.T, sys string) Host {
	t.Helper()
	h, err := Read(t.Context(), quiet(), sys)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// Read must describe a host with other firewalls, and must change nothing.
func TestReadFindsLinksRoutesAndFirewalls(t *testing.T) {
	ns := netnstest.Enter(t)
	list := func() string { return ns.Exec("sh", "-c", "ip -o link; nft list ruleset; iptables-nft -S") }
	before := list()
	empty := read(t, t.TempDir())
	closed := slices.ContainsFunc(empty.Forward, func(f forward) bool { return f.Closed })
	if len(empty.Chains)+len(empty.Leftovers()) > 0 || empty.Forward4 || empty.Kernel == "" || closed {
		t.Errorf("an empty host: %+v", empty)
	}
	if now := list(); now != before {
		t.Errorf("it changed something:\n%s", now)
	}
	sys := t.TempDir()
	for path, text := range map[string]string{"class/net/wl0/phy80211/index": "0", "class/dmi/id/sys_vendor": "VMware, Inc.\n"} {
		path = filepath.Join(sys, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	ns.Exec("sh", "-ec", `sysctl -qw net.ipv4.ip_forward=1
		ip link add wl0 type bridge; ip addr add 10.9.0.1/16 dev wl0; ip link set wl0 up
		ip link add wfbone group 0x77656674 type bridge
		iptables-nft -P FORWARD DROP
		nft add table inet own; nft add chain inet own f '{ type filter hook forward priority 0; policy drop; }'
		nft add table inet ends; nft add chain inet ends f '{ type filter hook forward priority 0; }'; nft add rule inet ends f counter reject
		nft add table inet open; nft add chain inet open f '{ type filter hook forward priority 0; }'; nft add rule inet open f tcp dport 1 drop
		nft add rule inet own f ct status dnat accept; nft insert rule inet ends f ct status dnat tcp dport 80 accept
		nft insert rule inet own f ct original ip saddr 192.0.2.1 accept
		nft add table ip weft_lab`)
	h := read(t, sys)
	if want := []Chain{{"inet own", "f", false, true}, {"inet ends", "f", false, false}}; !slices.Equal(h.Chains, want) {
		t.Errorf("chains %+v, want %+v", h.Chains, want)
	}
	if !slices.ContainsFunc(h.Links, func(l Link) bool { return l.Name == "wl0" && l.Wireless && !l.Ours && l.Up }) ||
		h.Vendor != "VMware, Inc." || !h.Forward4 {
		t.Errorf("%+v", h)
	}
	if !slices.ContainsFunc(h.Routes, func(r Route) bool { return r.Link == "wl0" && r.To.String() == "10.9.0.0/16" }) {
		t.Errorf("routes %+v", h.Routes)
	}
	if !slices.ContainsFunc(h.Forward, func(f forward) bool { return f.Program == "iptables-nft" && f.Closed }) {
		t.Errorf("%+v", h.Forward)
	}
	if got, want := h.Leftovers(), []string{"bridge wfbone", "nft table ip weft_lab"}; !slices.Equal(got, want) {
		t.Errorf("left %q, want %q", got, want)
	}
	ns.Exec("sh", "-ec", `nft insert rule inet own f meta mark and 0x10000000 != 0 accept
		nft insert rule inet ends f iifname "wf*" accept
		iptables-nft -I FORWARD -m mark --mark 0x10000000/0x10000000 -m comment --comment weft_lab -j ACCEPT`)
	h = read(t, sys)
	if slices.ContainsFunc(h.Chains, func(c Chain) bool { return !c.Passes }) || len(h.Chains) != 2 {
		t.Errorf("%+v", h.Chains)
	}
	if slices.ContainsFunc(h.Forward, func(f forward) bool { return f.Closed }) ||
		!strings.HasPrefix(strings.Join(h.Leftovers(), " "), "bridge wfbone iptables-nft FORWARD ") {
		t.Errorf("%+v, left %q", h.Forward, h.Leftovers())
	}
}

// A link type is reported as missing if and only if the kernel cannot create such a link.
func TestMissingFeaturesMatchWhatKernelCanCreate(t *testing.T) {
	netnstest.Enter(t)
	h, err := netlink.NewHandle()
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	below := netlink.NewVeth(netlink.NewLinkAttrs())
	below.Name, below.PeerName = "x", "y"
	if err := h.LinkAdd(below); err != nil {
		t.Fatal(err)
	}
	lacking := read(t, t.TempDir()).Lacks
	err = h.LinkAdd(&netlink.Dummy{Name: "d"}) // LAN networks without a parent use a dummy link
	if got := slices.ContainsFunc(lacking, func(f Feature) bool { return f.Name == "dummy" }); got != errors.Is(err, unix.EOPNOTSUPP) {
		t.Errorf("dummy: lacking %t, but creating one: %v", got, err)
	}
	for _, k := range kinds {
		a := netlink.NewLinkAttrs()
		a.Name = "k" + k.Name
		if k.Name != "bridge" && k.Name != "vxlan" {
			l, err := h.LinkByName("x")
			if err != nil {
				t.Fatal(err)
			}
			a.ParentIndex = l.Attrs().Index
		}
		err := h.LinkAdd(k.link(a))
		if got := slices.Contains(lacking, k.Feature); got != errors.Is(err, unix.EOPNOTSUPP) {
			t.Errorf("%s: lacking %t, but creating one: %v", k.Name, got, err)
		}
		if err == nil {
			_ = h.LinkDel(&netlink.GenericLink{LinkAttrs: a})
		}
	}
}

func TestOpenFilesAndFreeSpaceAreMeasured(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	long := filepath.Join(filepath.Dir(socket), strings.Repeat("a", 64), "propagated-mount") // the path is as long as that of a managed plugin
	if err := os.MkdirAll(long, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(socket, filepath.Join(long, "admin.sock")); err != nil {
		t.Fatal(err)
	}
	socket = filepath.Join(long, "admin.sock")
	before, err := Process(socket)
	if err != nil || before.Open < 4 || before.Limit <= before.Open {
		t.Fatalf("%+v, %v", before, err)
	}
	for range 20 { // finalizers may close a few files of earlier tests meanwhile
		f, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
	}
	if now, err := Process(socket); err != nil || now.Open < before.Open+10 {
		t.Errorf("%+v, %v; 20 more than %+v are open", now, err, before)
	}
	if bytes, files, err := Free(filepath.Dir(socket)); err != nil || bytes == 0 || files == 0 {
		t.Errorf("%d bytes, %d files, %v", bytes, files, err)
	}
	if _, _, err := Free(socket + "/none"); err == nil {
		t.Error("a missing directory has space")
	}
}
