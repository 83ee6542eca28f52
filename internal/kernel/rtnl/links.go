package rtnl

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	socket "github.com/mdlayher/netlink"
	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// deleters is how many deletions run in parallel. Each waits about 17 ms for RCU grace periods and
// works for a fraction of a millisecond. Compared with sequential deletion, 100 pairs take 1/6 of
// the time with 8 deleters, 1/12 with 16, 1/18 with 32, and no less with 64.
const deleters = 32

// Links manages links and the objects on them. NewLinks opens all its sockets once, in its caller's
// namespace.
type Links struct {
	// BeforeHostChildUp, if set, is called before a host sub-interface is set up, and can send its first frame.
	BeforeHostChildUp func(context.Context, Link) error
	// AfterVethChange, if set, is called by Watch after any veth has come, changed or gone. It must not block.
	AfterVethChange func()

	change  *conn
	dumps   *conn           // a separate socket, so that a long dump delays no change
	deletes chan *conn      // a pool of sockets, because each deletion blocks a socket while it waits
	lib     *netlink.Handle // the library's handle, for addresses and routes
	ioctl   int             // a socket for ioctl calls, as in Index
	self    *os.File        // the network namespace in which the sockets were opened
	events  *socket.Conn    // the socket that receives the notifications for Watch

	log      logrus.FieldLogger
	sysctl   *sysctl.Settings
	localnet localnet
	macWait  time.Duration // the longest wait of WaitMACFree; tests change it
	bigTCP   bool          // whether the kernel supports BIG TCP
	// starting has the names of the host sub-interfaces that Ensure is working on. They are created down.
	starting sync.Map
	// existingIndexes has the last known interface index, or 0, of the host's bridges and parents in use, by name.
	existingIndexes sync.Map
	// lastPriority is the last priority that weft's routing rules may have. It is 0 until the instance has had a
	// routing rule.
	lastPriority atomic.Int64
}

// NewLinks opens the sockets in the calling thread's network namespace. group is the group of
// weft's links.
func NewLinks(log logrus.FieldLogger, group uint32, s *sysctl.Settings) (_ *Links, err error) {
	l := &Links{deletes: make(chan *conn, deleters), ioctl: -1, log: log, sysctl: s, macWait: settleTime}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()
	if l.change, err = newConn(group); err != nil {
		return nil, err
	}
	if l.dumps, err = newConn(group); err != nil {
		return nil, err
	}
	if err := l.dumps.Strict(); err != nil {
		return nil, err
	}
	if l.bigTCP, err = l.change.supportsBigTCP(); err != nil {
		return nil, err
	}
	for range deleters {
		c, err := newConn(group)
		if err != nil {
			return nil, err
		}
		l.deletes <- c
	}
	if l.lib, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	if err := l.lib.SetSocketTimeout(rtsock.Timeout); err != nil {
		return nil, fmt.Errorf("set netlink timeout: %w", err)
	}
	if l.events, err = socket.Dial(unix.NETLINK_ROUTE, nil); err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	if l.self, err = os.Open("/proc/thread-self/ns/net"); err != nil {
		return nil, fmt.Errorf("open this thread's network namespace: %w", err)
	}
	if l.ioctl, err = unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err != nil {
		return nil, fmt.Errorf("open socket: %w", err)
	}
	return l, nil
}

// Close closes all sockets. No call may be running.
func (l *Links) Close() {
	for _, c := range []*conn{l.change, l.dumps} {
		if c != nil {
			c.Close()
		}
	}
	for len(l.deletes) > 0 {
		(<-l.deletes).Close()
	}
	if l.lib != nil {
		l.lib.Close()
	}
	if l.events != nil {
		_ = l.events.Close()
	}
	if l.self != nil {
		_ = l.self.Close() // the file is read-only, so a failed close loses nothing
	}
	if l.ioctl >= 0 {
		_ = unix.Close(l.ioctl)
	}
}

// Index returns a link's index. The ioctl needs no RTNL lock, while a netlink request would wait
// behind all creations and deletions.
func (l *Links) Index(name string) (int, error) {
	req, err := unix.NewIfreq(name)
	if err != nil {
		return 0, fmt.Errorf("link name %q: %w", name, err)
	}
	err = unix.IoctlIfreq(l.ioctl, unix.SIOCGIFINDEX, req)
	if errors.Is(err, unix.ENODEV) {
		return 0, datapath.ErrAbsent
	}
	if err != nil {
		return 0, fmt.Errorf("look up link %s: %w", name, err)
	}
	return int(req.Uint32()), nil
}

// exists reports whether a link has the name.
func (l *Links) exists(name string) bool {
	_, err := l.Index(name)
	return err == nil
}

func kindName(kind string) string {
	if kind == "" {
		return "a network card"
	}
	return "of kind " + kind
}

// own returns an error if a link with one of weft's names is not weft's.
func (l Link) own(kind string) error {
	if l.Another() {
		return fmt.Errorf("%s exists and belongs to another instance of weft (link group %#x)", l.Name, l.Group)
	}
	if !l.Ours() {
		return fmt.Errorf("%s exists and is not weft's (link group %d)", l.Name, l.Group)
	}
	if l.Kind != kind {
		return fmt.Errorf("%s exists and is not a %s but %s", l.Name, kind, kindName(l.Kind))
	}
	return nil
}

// repair changes the differing settings of an existing link, in one message.
func (l *Links) repair(have, want Link, d *datapath.Done) error {
	fix := Link{Index: have.Index, Kind: have.Kind, Up: true}
	var lines []string
	if want.Master != 0 && have.Master != want.Master {
		fix.Master = want.Master
		lines = append(lines, "put into its bridge")
	}
	if want.MTU != 0 && have.MTU != want.MTU {
		fix.MTU = want.MTU
		lines = append(lines, fmt.Sprintf("mtu %d, was %d", want.MTU, have.MTU))
	}
	if want.MAC != (datapath.MAC{}) && have.MAC != want.MAC {
		fix.MAC = want.MAC
		lines = append(lines, fmt.Sprintf("address %s, was %s", want.MAC, have.MAC))
	}
	var data []*nl.RtAttr
	if want.noSnooping && !have.noSnooping {
		data = append(data, snoopingOff())
		lines = append(lines, "multicast snooping off")
	}
	if !have.Up {
		lines = append(lines, "set up")
	}
	if len(lines) == 0 {
		return nil
	}
	if err := l.change.set(fix, data...); err != nil {
		return fmt.Errorf("repair %s %s (%v): %w", have.Kind, have.Name, lines, err)
	}
	for _, line := range lines {
		d.Say("%s %s: %s", have.Kind, have.Name, line)
	}
	return nil
}

// deletion names a link to delete.
type deletion struct {
	name, kind string
	// guest marks a link that may have returned from a container, which may have changed its link group. Only one
	// endpoint uses the link's name, so it is deleted whatever its group.
	guest bool
}

// remove deletes links in parallel. A missing link is not an error, and neither is another program's link, which stays.
func (l *Links) remove(ctx context.Context, list []deletion) error {
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, x := range list { // the pool of sockets limits how many deletions run in parallel
		wg.Go(func() { errs[i] = l.removeOne(ctx, x) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (l *Links) removeOne(ctx context.Context, x deletion) error {
	var c *conn
	select {
	case c = <-l.deletes:
		defer func() { l.deletes <- c }()
	case <-ctx.Done():
		return fmt.Errorf("remove %s %s: %w", x.kind, x.name, ctx.Err())
	}
	have, err := c.get(x.name)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	// Another program's link has the name, so weft's link is gone.
	if have.own(x.kind) != nil && (!x.guest || have.Kind != x.kind) {
		return nil
	}
	if err := c.remove(have.Index); err != nil {
		return fmt.Errorf("remove %s %s: %w", x.kind, x.name, err)
	}
	return nil
}

// owned returns weft's objects among list.
func (l *Links) owned(ctx context.Context, list []Link) (s datapath.State, err error) {
	addrs, err := l.AddressesOf(ctx)
	if err != nil {
		return s, err
	}
	at := make(map[int]Link, len(list))
	// Compare snooping only for bridges with a tunnel.
	tunnelled := make(map[int]bool)
	for _, x := range list {
		at[x.Index] = x
		if x.Ours() && x.Kind == kindVXLAN {
			tunnelled[x.Master] = true
		}
	}
	for _, x := range list {
		if !x.Ours() {
			continue
		}
		// A VLAN interface of weft is always in the namespace of the link below it.
		var lower Link
		if !x.otherNetns {
			lower = at[x.peer]
		}
		below := lower.Name
		switch x.Kind {
		case "bridge":
			s.Bridges = append(s.Bridges, datapath.Bridge{Name: x.Name, MAC: x.MAC, MTU: x.MTU, Addrs: addrs[x.Index], Down: !x.Up,
				NoSnooping: x.noSnooping && tunnelled[x.Index]})
		case kindVXLAN:
			s.VXLANs = append(s.VXLANs, x.asVXLAN(at[x.Master].Name))
		case "veth":
			if x.isQueue() {
				continue
			}
			master := at[x.Master].Name
			if x.inOVS() && !at[x.Master].Ours() { // a random MAC address may happen to contain ovsMark
				master = datapath.OVS
			}
			s.Veths = append(s.Veths, datapath.Veth{
				Name: x.Name, Peer: below, Master: master, MTU: x.MTU, Isolated: x.isolated, Hairpin: x.hairpin, Down: !x.Up,
			})
		case kindVLAN, kindDummy:
			narrow := below != "" && x.MTU != lower.vlanMTU()
			s.Parents = append(s.Parents, datapath.Parent{Name: x.Name, Lower: below, VLAN: x.vlan, Down: !x.Up, Narrow: narrow})
		case kindMacvlan, kindIPvlan:
			s.Children = append(s.Children, x.asChild(x.parentAmong(list), addrs[x.Index]))
		}
	}
	if s.Shapers, err = l.ownedShapers(ctx, list, at); err != nil {
		return s, err
	}
	if s.Rules, err = l.ownedRules(ctx); err != nil {
		return s, err
	}
	var tables []uint32
	var portsOnly []RouteEntry
	for _, r := range s.Rules {
		if !r.PortsOnly {
			tables = append(tables, r.Table)
			continue
		}
		routes, err := l.routes(ctx, r.Table, byte(routeProtocol))
		if err != nil {
			return s, err
		}
		portsOnly = append(portsOnly, routes...)
	}
	linkAt := func(index int) (Link, error) { return at[index], nil }
	if s.TableRoutes, err = l.ownedTableRoutes(ctx, tables, linkAt); err != nil {
		return s, err
	}
	inMain, err := l.routes(ctx, datapath.MainTable, byte(routeProtocol)) // read the main table only once, because the kernel walks all of it
	if err != nil {
		return s, err
	}
	s.TableRoutes = append(s.TableRoutes, l.tableRoutesIn(inMain, linkAt)...)
	s.Routes, err = l.routesIn(ctx, append(inMain, portsOnly...), list)
	return s, err
}

// asChild describes a sub-interface. Its name shows whether it is the host sub-interface.
func (l Link) asChild(parent Link, addrs []netip.Prefix) datapath.Child {
	c := datapath.Child{Name: l.Name, Parent: parent.Name, Kind: l.Kind, Mode: nameOf(modes[l.Kind], l.mode), MTU: l.MTU, MAC: l.MAC,
		Stays: strings.HasPrefix(l.Name, datapath.HostSubInterfacePrefix)}
	if l.Kind == kindIPvlan {
		c.Flag, c.MAC = nameOf(ipvlanFlags, l.flags), datapath.MAC{}
	}
	if c.Stays {
		c.Addrs, c.Down, c.Full = addrs, !l.Up, l.MTU == parent.MTU
	}
	return c
}

// HasIndex reports whether a link has this interface index.
func (l *Links) HasIndex(index int) (bool, error) {
	_, err := l.change.at(index)
	if errors.Is(err, datapath.ErrAbsent) {
		return false, nil
	}
	return err == nil, err
}
