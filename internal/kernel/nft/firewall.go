package nft

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

const (
	// nftTimeout limits one transaction, or the reading of one chain or set. It is a deadline for writing only: the kernel
	// has the replies ready when they are read, and google/nftables 0.4.0 repeats a read that has timed out forever.
	nftTimeout = 10 * time.Second
	// nftChunk is the number of elements per message. A list of elements is one netlink
	// attribute, which is limited to 64 KiB.
	nftChunk = 256
)

// Firewall owns the tables inet weft and bridge weft: sets with changing elements, and the rules of the features that
// these elements use. A change takes effect in one transaction in both. Firewall caches the elements, so
// the cost of a change does not depend on their number. Owned compares them with the kernel.
type Firewall struct {
	log logrus.FieldLogger
	rs  *ruleset.Tables
	ns  *namespace // the network namespace in which the socket is reopened

	noWrites bool // the kernel refuses rules that write into packets; constant after NewFirewall

	reading sync.Mutex // Owned holds this mutex, which must be locked before mu

	mu   sync.Mutex // mu guards the fields below, and orders the transactions
	conn *nftables.Conn
	sock *netlink.Conn // the netlink socket inside conn
	// portID is the netlink port ID of sock, or 0. The kernel puts it into the notifications of that socket's changes.
	portID atomic.Uint32
	// have caches the tables' elements. If another program damages the tables, the cache keeps the earlier elements.
	have map[datapath.Element]bool
	// usage counts the elements of have by feature, and installed has the features whose rules are in the kernel. Both
	// are valid only while intact is set.
	usage     ruleset.Usage
	installed ruleset.Features
	// sets has the names of the sets that are in the kernel. It is valid only while intact is set.
	sets map[string]bool
	// fresh has the elements that Owned has read so far. It is nil if no read is in progress, or if the read is
	// obsolete.
	fresh map[datapath.Element]bool
	// noElsewhere is set if the cache of elements has none of SetRemotePorts. It changes only while mu is held.
	noElsewhere atomic.Bool
	// intact is false while a table is missing, damaged, or from another version. The next
	// change then rebuilds both.
	intact bool
	// old is set if the first tables found were from another version, until they are replaced.
	old bool
	// handle identifies the inet table that f has built or found intact; 0 if there was none yet.
	handle uint64
	// renewed is set if Renew found no tables of another version. Tables that f does not build are copies from then on.
	renewed bool
	// gen is the nftables generation to which the cached elements correspond; 0 if unknown.
	gen uint32
	// rebuilt is set from a rebuild of the tables until Add has reported it.
	rebuilt bool
	// restored receives the elements of rebuilt tables.
	restored func([]datapath.Element)
}

// Namespace returns the tables' network namespace, in the form that netlink libraries use.
func (f *Firewall) Namespace() int { return f.ns.fd() }

// NewFirewall works in the calling thread's network namespace. It adopts existing tables, and changes
// nothing: see Renew for those of another version. restored receives the elements of rebuilt tables and
// must not block. It may be nil.
func NewFirewall(log logrus.FieldLogger, table string, restored func([]datapath.Element)) (*Firewall, error) {
	rs, err := ruleset.New(table, ruleset.FullSupport)
	if err != nil {
		return nil, fmt.Errorf("nft tables %s: %w", table, err)
	}
	ns, err := threadNamespace()
	if err != nil {
		return nil, fmt.Errorf("nft tables %s: %w", table, err)
	}
	f := &Firewall{log: log, rs: rs, ns: ns, restored: restored, have: map[datapath.Element]bool{}, sets: map[string]bool{}}
	if err := f.start(); err != nil {
		f.Close()
		return nil, fmt.Errorf("nft tables %s: %w", table, err)
	}
	return f, nil
}

func (f *Firewall) start() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	nextDeadline := func() time.Time { return time.Now().Add(nftTimeout) }
	if err := f.probeSupportLocked(nextDeadline()); err != nil {
		return err
	}
	if err := f.dialLocked(); err != nil {
		return err
	}
	exists, err := f.loadLocked(nextDeadline)
	f.old = exists && !f.intact
	return err
}

// dialLocked opens the socket if it is closed.
func (f *Firewall) dialLocked() error {
	if f.conn != nil {
		return nil
	}
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithNetNSFd(f.ns.fd()),
		nftables.WithSockOptions(func(c *netlink.Conn) error {
			f.sock = c
			return prepareSocket(c)
		}))
	if err != nil {
		return fmt.Errorf("open netfilter socket: %w", err)
	}
	f.conn = conn
	f.portID.Store(portIDOf(f.sock))
	return nil
}

// closeSocketLocked closes the socket. It must follow any error: pending replies would be mistaken for those of the
// next request.
func (f *Firewall) closeSocketLocked() {
	f.fresh = nil
	if f.conn == nil {
		return
	}
	f.portID.Store(0)
	if err := f.conn.CloseLasting(); err != nil {
		f.log.WithError(err).Debug("closing the netfilter socket")
	}
	f.conn = nil
}

// Close closes the socket. The table stays: the data plane outlives the process.
func (f *Firewall) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closeSocketLocked()
	f.ns.close()
}

// Add adds the missing elements to their sets, all or none. It returns a line for each, and one for
// each table if they were rebuilt. Without the bridge family, it ignores the elements of that table.
func (f *Firewall) Add(ctx context.Context, els []datapath.Element) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	added, err := f.applyLocked(ctx, els, nil)
	if err != nil {
		return nil, err
	}
	var changed []string
	if f.rebuilt {
		for _, t := range f.rs.Tables {
			changed = append(changed, "nft add table "+title(t))
		}
		f.rebuilt = false
	}
	for _, e := range added {
		changed = append(changed, e.String())
	}
	return changed, nil
}

// Remove removes the elements, all or none. A missing element is not an error.
func (f *Firewall) Remove(ctx context.Context, els []datapath.Element) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, err := f.applyLocked(ctx, nil, els)
	return err
}

// Owned reads the tables back. It returns no elements if a table is missing or damaged. The next change then rebuilds
// both tables. Owned releases the lock between two sets, because with 5,000 containers it reads for some 0.3 s.
func (f *Firewall) Owned(ctx context.Context) ([]datapath.Element, error) {
	f.reading.Lock()
	defer f.reading.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.dialLocked(); err != nil {
		return nil, err
	}
	nextDeadline := func() time.Time { return deadline(ctx) }
	exists, err := f.loadBetweenLocked(nextDeadline, func() error {
		f.mu.Unlock()
		f.mu.Lock()
		return f.resumeLocked(nextDeadline())
	})
	if errors.Is(err, errSuperseded) {
		if err = f.dialLocked(); err == nil {
			exists, err = f.loadLocked(nextDeadline)
		}
	}
	if err == nil && exists && !f.intact && f.trustsCacheLocked() {
		err = f.rebuildUnusedLocked(ctx)
	}
	if err == nil && f.intact {
		err = f.dropExpiredRecordingsLocked(ctx)
	}
	if err != nil {
		f.closeSocketLocked()
		return nil, fmt.Errorf("read nft tables %s: %w", f.rs.Name, err)
	}
	if !f.intact {
		return nil, nil
	}
	var els []datapath.Element
	for e := range f.have {
		if !ruleset.Private(e.Set) {
			els = append(els, e)
		}
	}
	return els, nil
}

// SetFamilies sets which IP families an nftables set of families contains.
func (f *Firewall) SetFamilies(ctx context.Context, set datapath.Set, v4, v6 bool) error {
	var add []datapath.Element
	if v4 {
		add = append(add, datapath.Element{Set: set, Net: all4})
	}
	if v6 {
		add = append(add, datapath.Element{Set: set, Net: all6})
	}
	return f.replace(ctx, set, add)
}

// Kept reads the tables like Owned, and returns the elements that the next change would keep, even if the tables are
// damaged or of another version.
func (f *Firewall) Kept(ctx context.Context) ([]datapath.Element, error) {
	if _, err := f.Owned(ctx); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.have)), nil
}

var (
	all4 = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	all6 = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
)

// SetUplinks sets the bridges of other programs that lead to the LAN. They do not count as
// container networks.
func (f *Firewall) SetUplinks(ctx context.Context, names []string) error {
	return f.replaceLinks(ctx, ruleset.SetUplinks, names)
}

// SetEngineBridges sets the bridges whose containers reach LAN containers from the host's address.
func (f *Firewall) SetEngineBridges(ctx context.Context, names []string) error {
	return f.replaceLinks(ctx, ruleset.SetEngineBridges, names)
}

// DivertedPorts returns the links in SetDivertedPorts. It takes constant time on a host without an egress gateway.
func (f *Firewall) DivertedPorts() (names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.intact && !f.usage.MayHave(datapath.SetDivertedPorts) {
		return nil
	}
	for e := range f.have {
		if e.Set == datapath.SetDivertedPorts {
			names = append(names, e.Link)
		}
	}
	return names
}

// SetForeignPorts sets the ports on other programs' bridges through which containers reach only private addresses.
func (f *Firewall) SetForeignPorts(ctx context.Context, names []string) error {
	f.mu.Lock()
	staysEmpty := len(names) == 0 && f.intact && !f.usage.MayHave(datapath.SetForeignPorts)
	f.mu.Unlock()
	if staysEmpty {
		return nil
	}
	return f.replaceLinks(ctx, datapath.SetForeignPorts, names)
}

func (f *Firewall) replaceLinks(ctx context.Context, set datapath.Set, names []string) error {
	add := make([]datapath.Element, len(names))
	for i, n := range names {
		add[i] = datapath.Element{Set: set, Link: n}
	}
	return f.replace(ctx, set, add)
}

func (f *Firewall) replacePrefixes(ctx context.Context, set datapath.Set, prefixes []netip.Prefix) error {
	if slices.Equal(f.Prefixes(set), datapath.SortedPrefixes(prefixes)) {
		return nil // a damaged table is left to repair, which logs the damage
	}
	elements := make([]datapath.Element, len(prefixes))
	for i, p := range prefixes {
		elements[i] = datapath.Element{Set: set, Net: p}
	}
	return f.replace(ctx, set, elements)
}

// SetEncrypting records whether a WireGuard device or XFRM interface exists, or is about to. The rules that confine it
// are in the kernel as long as it does, even without an encrypted network.
func (f *Firewall) SetEncrypting(ctx context.Context, link string, exists bool) error {
	return f.setElement(ctx, datapath.Element{Set: ruleset.SetEncrypting, Link: link}, exists)
}

// setElement adds or removes one element.
func (f *Firewall) setElement(ctx context.Context, e datapath.Element, exists bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var err error
	switch {
	case exists == f.have[e]: // a damaged table is left to repair, which logs the damage
	case exists:
		_, err = f.applyLocked(ctx, []datapath.Element{e}, nil)
	default:
		_, err = f.applyLocked(ctx, nil, []datapath.Element{e})
	}
	return err
}

// replace replaces the whole contents of a set.
func (f *Firewall) replace(ctx context.Context, set datapath.Set, add []datapath.Element) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var del []datapath.Element
	for e := range f.have {
		if e.Set == set && !slices.Contains(add, e) {
			del = append(del, e)
		}
	}
	if f.leaveToRenewLocked(set, add, del) {
		return nil
	}
	// Tables of another version are left to Renew, and damaged ones to repair, which logs the damage. Only the guard
	// cannot wait, because forwarding is about to be turned on.
	if set != ruleset.SetGuard && len(del) == 0 && len(f.missingLocked(add)) == 0 {
		return nil
	}
	_, err := f.applyLocked(ctx, add, del)
	return err
}

// Families returns the IP families in an nftables set, added by this process or an earlier one.
func (f *Firewall) Families(set datapath.Set) (v4, v6 bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.have[datapath.Element{Set: set, Net: all4}], f.have[datapath.Element{Set: set, Net: all6}]
}

// Internal reports whether a link is the bridge of an internal network.
func (f *Firewall) Internal(link string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.have[datapath.Element{Set: datapath.SetInternal, Link: link}]
}

// PortsOnly reports whether an address is that of a LAN container without host access.
func (f *Firewall) PortsOnly(a netip.Addr) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.have[datapath.Element{Set: datapath.SetPortsOnlyEndpoints, Net: netip.PrefixFrom(a, a.BitLen())}]
}

// Drop deletes the tables with all their contents.
func (f *Firewall) Drop(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.dialLocked(); err != nil {
		return err
	}
	for _, t := range f.rs.Tables {
		f.conn.AddTable(t) // add the table first, because deleting a missing table would fail
		f.conn.DelTable(t)
	}
	f.have, f.fresh, f.intact = map[datapath.Element]bool{}, nil, false
	f.handle, f.old = 0, false
	if err := f.flushLocked(deadline(ctx)); err != nil {
		f.closeSocketLocked()
		return fmt.Errorf("remove nft tables %s: %w", f.rs.Name, err)
	}
	return nil
}

// Exchange adds elements and removes others, all or none. Elements in both lists stay.
func (f *Firewall) Exchange(ctx context.Context, add, remove []datapath.Element) error {
	stays := make(map[datapath.Element]bool, len(add))
	for _, e := range add {
		stays[e] = true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	_, err := f.applyLocked(ctx, add, slices.DeleteFunc(slices.Clone(remove), func(e datapath.Element) bool { return stays[e] }))
	return err
}
