package sysctl

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Settings reads and writes the settings of the calling thread's network namespace.
type Settings struct {
	root string // replaces /proc/sys
}

// pluginSysctls is where plugin.json mounts /proc/sys/net: the engine mounts /proc/sys read-only in
// a managed plugin, whatever its privileges, and allows no mount below /proc.
const pluginSysctls = "/sysctl"

// New finds the place where settings can be written.
func New() *Settings { return find(pluginSysctls) }

func find(mounted string) *Settings {
	var fs unix.Statfs_t
	if err := unix.Statfs(filepath.Join(mounted, "net"), &fs); err == nil && fs.Type == unix.PROC_SUPER_MAGIC {
		return &Settings{root: mounted}
	}
	return &Settings{root: "/proc/sys"}
}

// get returns a setting, for example "net/ipv4/ip_forward".
func (s *Settings) get(name string) (string, error) {
	// Every endpoint reads one or two settings. os.ReadFile would first register the file with
	// the poller, which costs more than reading it.
	path := filepath.Join(s.root, name)
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("read sysctl: %w", &fs.PathError{Op: "open", Path: path, Err: err})
	}
	defer func() { _ = unix.Close(fd) }()
	var buf [64]byte // enough for the numbers that weft reads
	n, err := unix.Read(fd, buf[:])
	if err != nil {
		return "", fmt.Errorf("read sysctl: %w", &fs.PathError{Op: "read", Path: path, Err: err})
	}
	return strings.TrimSpace(string(buf[:n])), nil
}

// Set writes a setting if its value differs, and reports whether it did.
func (s *Settings) Set(name, value string) (changed bool, err error) {
	have, err := s.get(name)
	if err != nil || have == value {
		return false, err
	}
	switch err := s.write(name, value); {
	case errors.Is(err, unix.EROFS):
		return false, fmt.Errorf("set sysctl %s to %s: %s is read-only; mount /proc/sys/net of the host at %s/net", name, value, s.root, pluginSysctls)
	case err != nil:
		return false, fmt.Errorf("set sysctl %s to %s: %w", name, value, err)
	}
	return true, nil
}

func (s *Settings) write(name, value string) error {
	f, err := os.OpenFile(filepath.Join(s.root, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// setting is one sysctl of a link. An IPv6 setting that is not needed may be missing: on a kernel
// without IPv6, or if the link's MTU is below 1280.
type setting struct {
	name, value string
	needed      bool
}

// Bridge sets the sysctls that one of weft's bridges needs before it gets addresses.
func (s *Settings) Bridge(b datapath.Bridge, d *datapath.Done) error {
	var want []setting
	has4, has6 := bothFamilies(b.Addrs)
	if has4 {
		// Published ports are translated for 127.0.0.1 too. Their packets leave through the
		// bridge with that source until they are masqueraded.
		want = append(want, setting{name: "ipv4/route_localnet", value: "1"})
	}
	switch {
	case len(b.Addrs) == 0:
		want = append(want, switchOnly...)
	case b.NoSnooping: // remote containers send ARP requests too: answer only for the bridge's addresses
		want = append(want, setting{name: "ipv4/arp_ignore", value: "1"})
	}
	return s.link("bridge", b.Name, append(want, quiet6(has6)...), d)
}

// switchOnly has the settings of bridges on which the host does not communicate. IPv6 stays on: without
// it, the kernel rejects the neighbor entries from which the bridge answers for other hosts'
// containers. But the bridge gets no link-local address (addr_gen_mode none), and does not answer
// for addresses that the host has on other links.
var switchOnly = []setting{
	{name: "ipv6/addr_gen_mode", value: "1"},
	{name: "ipv6/disable_ipv6", value: "0"}, // some hosts turn it off by default
	{name: "ipv4/arp_ignore", value: "8"},
}

// VXLAN keeps the device from sending packets of its own: with a link-local address, it would probe
// for duplicates and for routers through the tunnel.
func (s *Settings) VXLAN(v datapath.VXLAN, d *datapath.Done) error {
	return s.link("vxlan", v.Name, []setting{{name: "ipv6/disable_ipv6", value: "1"}}, d)
}

// Cipher enables IPv6 on a WireGuard device or XFRM interface, because some hosts disable it by default.
func (s *Settings) Cipher(kind, name string, d *datapath.Done) error {
	return s.link(kind, name, []setting{{name: "ipv6/disable_ipv6", value: "0", needed: true}}, d)
}

// Child sets the sysctls of the host sub-interface. It receives the LAN's ARP requests too, and
// must not answer them for the host: it answers only for its own addresses (arp_ignore), and only
// to devices to which one of weft's routes leads (arp_filter).
func (s *Settings) Child(c datapath.Child, d *datapath.Done) error {
	_, has6 := bothFamilies(c.Addrs)
	want := []setting{{name: "ipv4/arp_ignore", value: "1"}, {name: "ipv4/arp_filter", value: "1"}, {name: "ipv4/route_localnet", value: "1"}}
	if !has6 {
		want = append(want, setting{name: "ipv6/disable_ipv6", value: "1"})
	}
	return s.link(c.Kind, c.Name, append(want, quiet6(has6)...), d)
}

func bothFamilies(list []netip.Prefix) (has4, has6 bool) {
	for _, a := range list {
		has4 = has4 || a.Addr().Is4()
		has6 = has6 || a.Addr().Is6()
	}
	return has4, has6
}

// quiet6 returns the IPv6 settings of weft's links that face containers.
func quiet6(used bool) []setting {
	var want []setting
	if used {
		// Hosts that turn off IPv6 by default reject the addresses.
		want = append(want, setting{name: "ipv6/disable_ipv6", value: "0", needed: true})
		// The link-local address appears with the bridge's first port. During duplicate
		// address detection, up to two seconds, the kernel resolves no neighbor for
		// forwarded packets (ndisc_send_ns), and no one outside reaches the first
		// container. No other device has the bridge's MAC address.
		want = append(want, setting{name: "ipv6/accept_dad", value: "0", needed: true})
	}
	// A container must not become the host's router by sending router advertisements.
	return append(want, setting{name: "ipv6/accept_ra", value: "0"})
}

// link sets a link's settings, named family/setting.
func (s *Settings) link(kind, name string, want []setting, d *datapath.Done) error {
	for _, w := range want {
		family, key, _ := strings.Cut(w.name, "/")
		changed, err := s.Set(filepath.Join("net", family, "conf", name, key), w.value)
		if errors.Is(err, fs.ErrNotExist) && family == "ipv6" && !w.needed {
			continue
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", kind, name, err)
		}
		if changed {
			d.Say("%s %s: %s=%s", kind, name, key, w.value)
		}
	}
	return nil
}

// The switches for forwarding, by IP family.
const (
	Forward4 = "net/ipv4/ip_forward"
	Forward6 = "net/ipv6/conf/all/forwarding"
)

// On reports whether a switch is on. One that the kernel lacks, for example without IPv6, is off.
func (s *Settings) On(name string) (bool, error) {
	v, err := s.get(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && v != "0", err
}

// Strict reports whether reverse path filtering is strict on a link. The kernel uses the higher of the link's value
// and that of "all".
func (s *Settings) Strict(link string) (bool, error) {
	high := "0"
	for _, name := range []string{"all", link} {
		v, err := s.get("net/ipv4/conf/" + name + "/rp_filter")
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return false, err
		}
		high = max(high, v)
	}
	return high == "1", nil
}

// KeepRouters lets interfaces that learn their routes from router advertisements continue to do so
// while weft forwards. With accept_ra=1, the kernel stops, and the host loses its IPv6 default
// route. Interfaces that appear later, such as a card that is plugged in, start with the value of
// default, except those from other namespaces. weft's links and the engine's bridges have the value
// 0.
func (s *Settings) KeepRouters(d *datapath.Done) error {
	dir := "net/ipv6/conf"
	entries, err := os.ReadDir(filepath.Join(s.root, dir))
	if err != nil {
		return fmt.Errorf("list interfaces with IPv6: %w", err)
	}
	for _, e := range entries {
		switch e.Name() {
		case "all", "lo":
			continue
		}
		name := filepath.Join(dir, e.Name(), "accept_ra")
		v, err := s.get(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the interface is gone
		}
		if err != nil {
			return err
		}
		if v != "1" {
			continue
		}
		if _, err := s.Set(name, "2"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		d.Say("%s: accept_ra=2, to keep its router while forwarding", e.Name())
	}
	return nil
}
