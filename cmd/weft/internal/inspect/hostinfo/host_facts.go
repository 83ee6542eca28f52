package hostinfo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft"
	"github.com/weftnet/weft/internal/kernel/rtsock"
	"github.com/weftnet/weft/internal/kernel/sysctl"
	"github.com/weftnet/weft/internal/lanlink"
)

// Host describes this host.
type Host struct {
	Kernel string // the kernel release
	Vendor string // the vendor of the machine or hypervisor; may be empty
	Links  []Link
	Routes []Route // the host's routes, except those to very large subnets such as 0.0.0.0/1
	// Defaults are the default routes, to 0.0.0.0/0 and ::/0, and the /1 routes with which VPNs override them.
	Defaults []Route
	// Forward has the FORWARD chains of iptables, in each variant in use.
	Forward []nft.Forward
	// Chains has the chains of other nftables tables that can drop forwarded packets.
	Chains []Chain
	Tables []string // the nftables tables of all weft instances, such as "inet weft"
	// Forward4 and Forward6 are the IP forwarding sysctls.
	Forward4, Forward6 bool
	// ForwardForAll has the families whose sysctl is 1, and ForwardByWeft those where it is 2 and has weft's signature.
	ForwardForAll, ForwardByWeft []sysctl.Family
	// BridgeFilter is set if packets between the ports of one bridge pass FORWARD too.
	BridgeFilter bool
	Lacks        []Feature     // the features that the kernel lacks
	TooOldFor    []Requirement // the features that need a newer kernel
	ClockFree    bool          // whether the clock is unsynchronized
}

// Link is an interface of the host.
type Link struct {
	Name, Kind string
	Ours       bool // whether some weft instance created the link
	Up         bool
	Carrier    bool
	Wireless   bool
	Ethernet   bool   // whether the link carries Ethernet frames, as Wi-Fi does too
	PortOf     string // the bridge or bond of which the link is a port
	Card       string // the link below a macvlan or ipvlan, unless that is in another namespace
	Addrs      []netip.Prefix
	// Lease is an IPv4 address that expires, as those of DHCP clients do, or zero.
	Lease netip.Addr
	// FilteredBy is the routing table that leads away from the link's neighbors while rp_filter is strict, or 0.
	FilteredBy int
	// ARPByPlugin is set for a link of weft's with a /32 for which arp_ignore keeps the kernel from replying.
	ARPByPlugin bool
	// Foreign lists the addresses, and then the routes, that other programs have put on a link of weft's.
	Foreign []Addition
}

// MainTable is the number of the routing table main.
const MainTable = unix.RT_TABLE_MAIN

// Route is a route to a subnet, in any table.
type Route struct {
	To    netip.Prefix
	Link  string
	Table int
}

// Read describes the host of the calling thread's network namespace. sys is the path of sysfs. If a part cannot be
// read, the error names that part, and the rest of the result is still valid.
func Read(ctx context.Context, log logrus.FieldLogger, sys string) (h Host, err error) {
	h.Kernel, h.Vendor, h.ClockFree = release(), vendor(sys), clockUnsynced()
	var errs []error
	h.Links, h.Routes, h.Defaults, err = network(ctx, sys)
	errs = append(errs, err)
	h.Forward, err = nft.NewHook(log, datapath.TableName).Inspect(ctx)
	errs = append(errs, err)
	h.Tables, h.Chains, err = tables()
	errs = append(errs, err)
	s := sysctl.New()
	for name, on := range map[string]*bool{sysctl.Forward4: &h.Forward4, sysctl.Forward6: &h.Forward6, "net/bridge/bridge-nf-call-iptables": &h.BridgeFilter} {
		*on, err = s.On(name)
		errs = append(errs, err)
	}
	for _, family := range sysctl.Families {
		forwarding, err := s.ForwardingState(family)
		errs = append(errs, err)
		if forwarding.All == sysctl.ForwardingForAll {
			h.ForwardForAll = append(h.ForwardForAll, family)
		}
		if forwarding.Signed() {
			h.ForwardByWeft = append(h.ForwardByWeft, family)
		}
	}
	h.TooOldFor = UnmetRequirements()
	h.Lacks, err = missingFeatures(log)
	return h, errors.Join(append(errs, err)...)
}

// network lists links and routes.
func network(ctx context.Context, sys string) (list []Link, routes, defaults []Route, err error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("open netlink: %w", err)
	}
	defer h.Close()
	if err := h.SetSocketTimeout(rtsock.Timeout); err != nil {
		return nil, nil, nil, fmt.Errorf("set netlink timeout: %w", err)
	}
	links, err := rtsock.Dump(ctx, h.LinkList)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("list links: %w", err)
	}
	addrs, err := rtsock.Dump(ctx, func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, nil, nil, fmt.Errorf("list addresses: %w", err)
	}
	names := map[int]string{}
	masters := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
		if l.Type() == "bridge" || l.Type() == "bond" {
			masters[l.Attrs().Index] = l.Attrs().Name
		}
	}
	for _, l := range links {
		a := l.Attrs()
		x := Link{
			Name: a.Name, Kind: l.Type(), Ours: a.Group>>24 == datapath.Group>>24,
			Up: a.Flags&net.FlagUp != 0, Carrier: a.RawFlags&unix.IFF_LOWER_UP != 0,
			Ethernet: a.EncapType == "ether", PortOf: masters[a.MasterIndex],
		}
		if lanlink.SubInterfaceKind(x.Kind) != "" && a.NetNsID < 0 {
			x.Card = names[a.ParentIndex]
		}
		for _, entry := range []string{"wireless", "phy80211"} {
			_, err := os.Stat(filepath.Join(sys, "class/net", a.Name, entry))
			x.Wireless = x.Wireless || err == nil
		}
		for _, p := range addrs {
			if ip, ok := prefix(p.IPNet); ok && p.LinkIndex == a.Index {
				x.Addrs = append(x.Addrs, ip)
				if ip.Addr().Is4() && p.Flags&unix.IFA_F_PERMANENT == 0 {
					x.Lease = ip.Addr()
				}
				if x.Ours && foreignAddress(x.Kind, ip, p.Flags) {
					x.Foreign = append(x.Foreign, Addition{"the address " + ip.String(), "address", ip.String()})
				}
			}
		}
		if x.Carrier && !x.Ours {
			x.FilteredBy = filteringTable(h, a, x.Addrs)
		}
		x.ARPByPlugin = x.Ours && ignoresARP(x)
		list = append(list, x)
	}
	all, err := rtsock.Dump(ctx, func() ([]netlink.Route, error) {
		return h.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return list, nil, nil, fmt.Errorf("list routes: %w", err)
	}
	for _, r := range all {
		noteForeignRoute(list, names[r.LinkIndex], r)
		to, ok := prefix(r.Dst)
		switch {
		case r.Type != unix.RTN_UNICAST || r.Table == unix.RT_TABLE_LOCAL:
		case !ok || to.Bits() <= 1: // VPNs override the default route with two /1 routes
			for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{LinkIndex: r.LinkIndex}) {
				if link := names[hop.LinkIndex]; link != "" {
					defaults = append(defaults, Route{defaultPrefix[r.Family], link, r.Table})
				}
			}
		case to.Bits() >= 8 && !to.Addr().IsLinkLocalUnicast() && !to.Addr().IsMulticast():
			routes = append(routes, Route{to.Masked(), names[r.LinkIndex], r.Table})
		}
	}
	return list, routes, defaults, nil
}

// defaultPrefix maps an address family to the destination of its default route.
var defaultPrefix = map[int]netip.Prefix{
	unix.AF_INET: netip.PrefixFrom(netip.IPv4Unspecified(), 0), unix.AF_INET6: netip.PrefixFrom(netip.IPv6Unspecified(), 0),
}

func prefix(n *net.IPNet) (netip.Prefix, bool) {
	if n == nil {
		return netip.Prefix{}, false
	}
	a, ok := netip.AddrFromSlice(n.IP)
	ones, _ := n.Mask.Size()
	return netip.PrefixFrom(a.Unmap(), ones), ok
}

// release returns the kernel's release.
func release() string { return line("/proc/sys/kernel/osrelease") }

// line returns the contents of a file with one line, or "" if it cannot be read.
func line(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// clockUnsynced reports whether the kernel considers its clock unsynchronized.
func clockUnsynced() bool {
	var t unix.Timex // with Modes 0, adjtimex only reads the clock's state
	state, err := unix.Adjtimex(&t)
	return err == nil && (state == unix.TIME_ERROR || t.Status&unix.STA_UNSYNC != 0)
}

// Free returns how many bytes and files can still be written in a directory.
func Free(dir string) (bytes, files uint64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, &fs.PathError{Op: "read free space of", Path: dir, Err: err}
	}
	if s.Files == 0 { // the file system has no inode limit
		s.Ffree = 1 << 62
	}
	return s.Bavail * uint64(s.Bsize), s.Ffree, nil
}

// Files counts the open files of a process.
type Files struct{ Open, Limit int }

// Process returns the open files of the process that listens at a Unix socket.
func Process(socket string) (f Files, err error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return f, fmt.Errorf("open socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	// The path of a managed plugin's socket is too long for a Unix socket address, so connect through /proc/self/fd.
	dir, err := os.OpenFile(filepath.Dir(socket), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return f, err
	}
	defer func() { _ = dir.Close() }()
	name := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(socket))
	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: name}); err != nil {
		return f, fmt.Errorf("connect to %s: %w", socket, err)
	}
	who, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return f, fmt.Errorf("find the process behind %s: %w", socket, err)
	}
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", who.Pid))
	if err != nil {
		return f, fmt.Errorf("list open files: %w", err)
	}
	var limit unix.Rlimit
	if err := unix.Prlimit(int(who.Pid), unix.RLIMIT_NOFILE, nil, &limit); err != nil {
		return f, fmt.Errorf("read the limit of open files: %w", err)
	}
	return Files{Open: len(open), Limit: int(min(limit.Cur, 1<<30))}, nil
}

// Leftovers returns all kernel objects that carry weft's mark, of any instance, one per line.
func (h Host) Leftovers() (list []string) {
	for _, l := range h.Links {
		if l.Ours {
			list = append(list, l.Kind+" "+l.Name)
		}
	}
	for _, t := range h.Tables {
		list = append(list, "nft table "+t)
	}
	for _, f := range h.Forward {
		for _, r := range slices.Concat(f.Ours, f.Established) {
			list = append(list, f.Program+" FORWARD "+r)
		}
	}
	slices.Sort(list)
	return list
}
