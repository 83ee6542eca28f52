package ipam

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/testutil/drivertest"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

// A DHCP server that has lost its leases offers the addresses of running containers. The containers keep their
// addresses, the server learns of them again, and the new container gets another address.
func TestContainersKeepAddressesWhenDHCPServerLosesLeases(t *testing.T) {
	l := newDHCPHost(t, nil)
	var have []netip.Addr
	for _, name := range []string{"a", "b", ""} {
		have = append(have, netip.MustParsePrefix(l.addressFor(leasedPool, name, "")).Addr())
	}
	clear(l.server.leases)
	l.clock = l.clock.Add(time.Second)
	got := l.addressFor(leasedPool, "c", "")
	if got != "10.77.0.103/24" || l.server.declined > 0 {
		t.Errorf("%s, %d declined", got, l.server.declined)
	}
	p := l.only()
	for _, a := range have {
		holder, leased := l.server.holder(a)
		if !leased || holder != p.leases.At(a).Identity.IAID || p.leases.At(a).LastError != "" {
			t.Errorf("%s: %v, of %d", a, leased, holder)
		}
	}
	if p.leases.Counts.Extended != 3 {
		t.Errorf("%+v", p.leases.Counts)
	}
	l.do("unpool " + leasedPool)
	if s := l.Status(t.Context()); len(s.Pools) != 0 || s.DHCP.Extended != 3 {
		t.Errorf("after the pool: %d pools, %+v", len(s.Pools), s.DHCP)
	}
}

// If a server reserves an offer for its client, as udhcpd does, weft turns the offer down before it leases the address
// again for the container that has it.
func TestConflictingOfferIsTurnedDownBeforeLeasingAgain(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.server.offers = map[uint32]netip.Addr{}
	for _, name := range []string{"a", "b", ""} {
		l.addressFor(leasedPool, name, "")
	}
	clear(l.server.leases)
	l.clock = l.clock.Add(time.Second)
	if got := l.addressFor(leasedPool, "c", ""); got != "10.77.0.103/24" || l.server.declined+l.server.released > 0 {
		t.Errorf("%s, %d declined, %d released", got, l.server.declined, l.server.released)
	}
	if len(l.server.leases) != 4 || len(l.server.offers) > 0 || l.server.turnedDown != 1 {
		t.Errorf("the server has %v, offers %v; %d turned down", l.server.leases, l.server.offers, l.server.turnedDown)
	}
}

// Each network on a LAN has its own pool. A server that has lost its leases offers one network the addresses of another
// network's containers.
func TestOfferOfAnotherNetworksAddressIsRejected(t *testing.T) {
	l := newDHCPHost(t, nil)
	for range 3 {
		l.addressFor(leasedPool, "", "")
	}
	second, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan0"})
	if err != nil || second == leasedPool {
		t.Fatal(second, err)
	}
	clear(l.server.leases)
	l.clock = l.clock.Add(time.Second)
	if got := l.addressFor(second, "", ""); got != "10.77.0.103/24" || len(l.server.leases) != 4 {
		t.Errorf("%s; the server has %v", got, l.server.leases)
	}
	if got := l.addressFor(second, "", "10.77.0.101"); !strings.Contains(got, "another container of this host has it") {
		t.Error(got)
	}
}

// web has started at its reserved address without a server. No renewal runs here, so the start of db itself has to
// lease that address for web, or the server would offer it again.
func TestOfferOfReservedAddressInUseLeasesItAtOnce(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"reserve.web": firstLeased})
	server := l.reboot(time.Minute, dhcp.ErrSilent)
	l.startContainer("web", "", firstLeased)
	server.err = nil
	l.after(time.Minute)
	l.startContainer("db", "", secondLeased)
	l.wantAtServer(firstLeased, secondLeased)
}

// A second DHCP server on the LAN does not take over the leases of the first before T2, from when on any server may
// reply.
func TestSecondDHCPServerTakesOverLeaseOnlyAfterT2(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.addressFor(leasedPool, "", "")
	lease := l.only().leases.At(l.server.address(0))
	lease.Lease.Server = netip.MustParseAddr("10.77.0.2")
	working := l.server.step
	l.server.step = func(func() error) error { return dhcp.ErrRefused }
	lease.Next = l.clock
	l.run()
	l.server.step = working
	lease.LastError = "any words" // a refused lease is requested anew, whatever the message says
	l.clock = l.clock.Add(10 * time.Minute)
	lease.Next = l.clock
	l.run()
	if !strings.Contains(lease.LastError, "10.77.0.1 offers 10.77.0.100, which 10.77.0.2 granted") || lease.Lease.Server != netip.MustParseAddr("10.77.0.2") {
		t.Errorf("%q, of %s", lease.LastError, lease.Lease.Server)
	}
	l.clock = l.clock.Add(40 * time.Minute)
	lease.Next = l.clock
	l.run()
	if lease.LastError != "" || lease.Lease.Server != netip.MustParseAddr("10.77.0.1") {
		t.Errorf("past T2: %q, of %s", lease.LastError, lease.Lease.Server)
	}
}

// If a second server offers an address that weft has leased, weft contacts the server that granted the lease. If that
// server does not reply, it counts as replaced, and the lease moves to the second server.
func TestLeaseMovesToReplacementDHCPServer(t *testing.T) {
	l := newDHCPHost(t, nil)
	for range 2 {
		l.addressFor(leasedPool, "", "")
	}
	p, old := l.only(), netip.MustParseAddr("10.77.0.2")
	for _, x := range p.leases.All() {
		x.Lease.Server = old
	}
	clear(l.server.leases)
	l.server.forgetful = true
	l.clock = l.clock.Add(time.Minute)
	if got := l.addressFor(leasedPool, "", ""); !strings.Contains(got, "which another container of this host has") || l.server.turnedDown > 0 {
		t.Errorf("%s; %d turned down", got, l.server.turnedDown)
	}
	if n := l.due(0); n != 1 {
		t.Errorf("%d leases are due, not the one that was offered", n)
	}
	for range 2 {
		l.run()
	}
	for _, x := range p.leases.All() {
		a := x.Lease.Address.Addr()
		if x.Lease.Server == old || x.LastError != "" {
			t.Errorf("%s is of %s, %q", a, x.Lease.Server, x.LastError)
		}
	}
}

func (s *modelServer) TurnDown(_ context.Context, _ string, st dhcp.Identity, offer dhcp.Lease) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turnedDown++
	if s.offers[st.IAID] == offer.Address.Addr() {
		delete(s.offers, st.IAID)
	}
	return nil
}

// keepOffer reserves an offered address for its client, if this server reserves offers; s.mu is held.
func (s *modelServer) keepOffer(client uint32, a netip.Addr) {
	if s.offers != nil && a.IsValid() {
		s.offers[client] = a
	}
}

// keeps reports whether an address is reserved for a client; s.mu is held.
func (s *modelServer) keeps(a netip.Addr) bool {
	for _, offered := range s.offers {
		if offered == a {
			return true
		}
	}
	return false
}

func TestContainerKeepsAddressThatServerOffersToOthers(t *testing.T) {
	l := newDHCPHost(t, nil)
	a := netip.MustParsePrefix(l.addressFor(leasedPool, "a", "")).Addr()
	l.server.alwaysOffered = a
	got := l.addressFor(leasedPool, "b", "")
	if !strings.Contains(got, "offers 10.77.0.100, which container a of this host has") || l.server.declined+l.server.released > 0 {
		t.Errorf("%s, %d declined, %d released", got, l.server.declined, l.server.released)
	}
	if holder, leased := l.server.holder(a); !leased || holder != l.only().leases.At(a).Identity.IAID || l.only().Len() != 1 || len(l.clientKeys()) != 1 {
		t.Errorf("%v, of %d; taken %d", leased, holder, l.only().Len())
	}
}

// An address that a LAN device uses is declined once. If the server offers it again, the error blames the server.
func TestOfferedAddressUsedOnLANIsDeclinedOnce(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.server.alwaysOffered = netip.MustParseAddr("10.77.0.102")
	asked := 0
	l.networks.CheckFree = func(_ context.Context, _ netip.Prefix, a netip.Addr) error {
		asked++
		if a == l.server.alwaysOffered {
			return errors.New("02:11:22:33:44:55 has it; take another, or make the network with -o probe=false")
		}
		return nil
	}
	l.server.step = func(do func() error) error { // the server ignores declines
		err := do()
		clear(l.server.leases)
		l.clock = l.clock.Add(time.Second)
		return err
	}
	got := l.addressFor(leasedPool, "a", "")
	const want = "offers 10.77.0.102 again after weft declined it (02:11:22:33:44:55 has it); exclude it from the server's range"
	if l.server.declined != 1 || asked != 1 || !strings.Contains(got, want) {
		t.Errorf("%d declined, %d probes: %s", l.server.declined, asked, got)
	}
	if got := l.addressFor(leasedPool, "a", "10.77.0.102"); !strings.Contains(got, "02:11:22:33:44:55 has it") {
		t.Errorf("asked for by number, it is looked for again: %s", got)
	}
	l.server.alwaysOffered = netip.Addr{}
	if got := l.addressFor(leasedPool, "a", ""); got != "10.77.0.100/24" {
		t.Error(got)
	}
	if len(l.only().leases.All()) != 1 || l.only().Len() != 1 {
		t.Errorf("%v, %d taken", l.only().leases.All(), l.only().Len())
	}
}

func TestRepeatedOfferOfDeclinedAddressIsSetAside(t *testing.T) {
	l := newDHCPHost(t, nil)
	taken := netip.MustParseAddr(firstLeased)
	l.networks.CheckFree = func(_ context.Context, _ netip.Prefix, a netip.Addr) error {
		if a == taken {
			return errors.New("a printer has it")
		}
		return nil
	}
	l.startContainer("a", "", secondLeased)
	delete(l.server.leases, taken) // the server forgets the DHCPDECLINE
	l.startContainer("b", "", "10.77.0.102")
	l.wantAtServer(secondLeased, "10.77.0.102")
}

func TestOfferOfHostsOwnAddressIsNamedInError(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.server.alwaysOffered = netip.MustParseAddr("10.77.0.102")
	l.probe = func(_ context.Context, _ string, a netip.Addr) (string, bool, error) {
		return "02:11:22:33:44:55", a == l.server.alwaysOffered, nil
	}
	l.addressed = func(context.Context, string) ([]netip.Prefix, error) {
		return []netip.Prefix{netip.MustParsePrefix("10.77.0.102/24")}, nil
	}
	l.server.step = func(do func() error) error { // the server ignores declines
		err := do()
		clear(l.server.leases)
		l.clock = l.clock.Add(time.Second)
		return err
	}
	const want = "offers 10.77.0.102 again after weft declined it (address 10.77.0.102 is this host's own, on lan0); exclude it from the server's range"
	if got := l.addressFor(leasedPool, "a", ""); !strings.Contains(got, want) {
		t.Error(got)
	}
}

// Each network on a LAN has its own DHCP clients, so that no two containers have the same MAC address. The two pools of
// a network share their clients.
func TestEachNetworkOnLANHasItsOwnDHCPClients(t *testing.T) {
	l := newDHCPHost(t, nil)
	const six = "fd77::/64"
	for _, step := range []struct {
		network string
		pools   []string
		want    string
	}{
		{"b", []string{leasedSubnet, six}, "dhcp=lan0:2"},
		{"c", []string{six}, "dhcp=lan0:3"},
		{"d", []string{leasedSubnet}, "dhcp=lan0:4"},
		{"e", []string{leasedSubnet, six}, "dhcp=lan0:5"},
	} {
		if step.network == "b" { // the network of the first pool exists
			l.held[netip.MustParsePrefix(leasedSubnet)] = []string{"a"}
		}
		for _, subnet := range step.pools {
			if id, err := l.createPool(subnet, map[string]string{"dhcp": "lan0"}); err != nil || id != step.want+","+subnet {
				t.Errorf("network %s: pool %s, %v; want it in %s", step.network, id, err, step.want)
			}
		}
		for _, subnet := range step.pools {
			p := netip.MustParsePrefix(subnet)
			l.held[p] = append(l.held[p], step.network)
		}
	}
}

func TestIPv6LeaseGetsMACOfItsContainer(t *testing.T) {
	l := newDHCPHost(t, nil)
	subnet, a := netip.MustParsePrefix("fd77::/64"), netip.MustParseAddr("fd77::5")
	id, err := l.createPool(subnet.String(), map[string]string{"dhcp": "lan0"})
	if err != nil {
		t.Fatal(err)
	}
	p := l.pool(space.Pool{Space: strings.TrimSuffix(id, ","+subnet.String()), Prefix: subnet})
	record := leases.Record{Key: "1", Identity: dhcp.Identity{MAC: [6]byte{2, 1}}, Lease: dhcp.Lease{Address: netip.PrefixFrom(a, 64)}}
	p.leases.Add(&leases.Lease{Record: record})
	l.Assigned("lan0", subnet, a, "ep", [6]byte{2, 2})
	if s := p.leases.At(a).Identity; s.MAC != [6]byte{2, 2} {
		t.Errorf("%x", s.MAC)
	}
}

func TestRefusedLeaseIsNotReleased(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.server.step = func(func() error) error { return dhcp.ErrRefused }
	if got := l.addressFor(leasedPool, "a", ""); !strings.Contains(got, dhcp.ErrRefused.Error()) {
		t.Error(got)
	}
	l.run()
	if l.server.released+l.server.declined > 0 || l.only().Len() > 0 || len(l.only().leases.All()) > 0 {
		t.Errorf("%d released, %d declined, %d taken", l.server.released, l.server.declined, l.only().Len())
	}
}

// deadlineRecorder is a DHCP server that records the deadline of each request.
type deadlineRecorder struct {
	*modelServer
	until []time.Time
}

func (s *deadlineRecorder) Offer(ctx context.Context, link string, st dhcp.Identity, six bool) (dhcp.Lease, error) {
	end, _ := ctx.Deadline()
	s.until = append(s.until, end)
	l, err := s.modelServer.Offer(ctx, link, st, six)
	if six {
		l.Address = netip.MustParsePrefix("fd77::5/0")
	}
	return l, err
}

func (s *deadlineRecorder) AcquireAfter(
	ctx context.Context, link string, st dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	end, _ := ctx.Deadline()
	s.until = append(s.until, end)
	return s.modelServer.AcquireAfter(ctx, link, st, want, within, first)
}

// The DHCP exchange gets less time than the plugin call, so that the response to the engine can report what the server
// did.
func TestDHCPDeadlinePrecedesPluginCallDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newDHCPHost(t, nil)
		s := &deadlineRecorder{modelServer: l.server}
		l.dhcp.Servers = s
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		end, _ := ctx.Deadline()
		if _, err := l.RequestAddress(ctx, ipam.RequestAddressRequest{PoolID: leasedPool}); err != nil {
			t.Fatal(err)
		}
		for _, six := range []bool{false, true} {
			req := ipam.RequestPoolRequest{AddressSpace: "weft-local", V6: six, Options: map[string]string{"dhcp": "lan1"}}
			if _, err := l.RequestPool(ctx, req); err != nil {
				t.Fatal(err)
			}
		}
		for _, got := range s.until {
			if got.IsZero() || end.Sub(got) < responseMargin {
				t.Errorf("it has until %v, the call until %v", got, end)
			}
		}
		if len(s.until) != 3 {
			t.Errorf("asked %d times", len(s.until))
		}
	})
}

// Some providers' DHCP servers send a /32 mask. If the subnet is given, the rest of such a lease is accepted.
func TestLeaseWithHostMaskNeedsExplicitSubnet(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.server.alone = true
	const noMask = "offered 10.77.0.100 without the LAN's mask; set --subnet to the LAN's subnet"
	if _, err := l.createPool("", map[string]string{"dhcp": "lan2"}); err == nil || !strings.Contains(err.Error(), noMask) {
		t.Error(err)
	}
	if _, err := l.createPool("10.78.0.0/24", map[string]string{"dhcp": "lan2"}); err == nil || !strings.Contains(err.Error(), noMask) {
		t.Error(err)
	}
	id, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan2"})
	if err != nil {
		t.Fatal(err)
	}
	if got := l.addressFor(id, "a", ""); got != "10.77.0.100/24" {
		t.Error(got)
	}
}

func TestChangedMaskInLeaseIsIgnored(t *testing.T) {
	l := newDHCPHost(t, nil)
	for _, mask := range []int{1, 8, 31} {
		l.server.mask = mask
		if got := l.addressFor(leasedPool, "", ""); !strings.HasSuffix(got, "/24") {
			t.Errorf("mask /%d: %s", mask, got)
		}
	}
}

// If the server's mask differs from the host's, the network gets the host's mask, because the driver accepts no other.
func TestHostMaskOverridesDHCPServerMask(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.addressed = func(_ context.Context, link string) ([]netip.Prefix, error) {
		return map[string][]netip.Prefix{
			"lan2": {netip.MustParsePrefix("10.77.0.5/24")}, "lan3": {netip.MustParsePrefix("10.77.0.5/26")}, "lan4": {netip.MustParsePrefix("10.88.0.5/24")},
		}[link], nil
	}
	for _, mask := range []int{8, 16, 24, 31, 32} {
		l.server.mask = mask
		for _, given := range []string{"", leasedSubnet} {
			if id, err := l.createPool(given, map[string]string{"dhcp": "lan2"}); err != nil || !strings.HasSuffix(id, ","+leasedSubnet) {
				t.Errorf("/%d, --subnet %q: %s, %v", mask, given, id, err)
			}
		}
		_, err := l.createPool("10.77.0.0/20", map[string]string{"dhcp": "lan2"})
		if err == nil || !strings.Contains(err.Error(), "set --subnet "+leasedSubnet) {
			t.Errorf("/%d, another --subnet: %v", mask, err)
		}
	}
	l.server.mask = 16
	if _, err := l.createPool("10.77.0.0/16", map[string]string{"dhcp": "lan2"}); err != nil {
		t.Errorf("the server's subnet: %v", err)
	}
	// The driver requires the host's subnet, but the server now offers an address outside that subnet.
	l.server.mask = 24
	_, err := l.createPool("10.77.0.0/26", map[string]string{"dhcp": "lan3"})
	if err == nil || !strings.Contains(err.Error(), "offered 10.77.0.100/24, but this host has 10.77.0.5/26 there; correct the mask of one of them") {
		t.Error(err)
	}
	// On lan4, neither mask is wrong: the host is in another subnet, and the driver accepts the server's subnet.
	if _, err := l.createPool("10.88.0.0/24", map[string]string{"dhcp": "lan4"}); err == nil || !strings.Contains(err.Error(), "set --subnet "+leasedSubnet) {
		t.Error(err)
	}
}

// The refusal of an explicitly requested address names the container that has the address. The status shows the router
// that the server names.
func TestDHCPRefusalNamesContainerThatHasAddress(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.addressFor(leasedPool, "a", "10.77.0.105")
	got := l.addressFor(leasedPool, "b", "10.77.0.105")
	if !strings.Contains(got, "address 10.77.0.105 of pool 10.77.0.0/24: container a of this host has it") {
		t.Error(got)
	}
	l.server.leases[netip.MustParseAddr("10.77.0.106")] = serverLease{foreignClient, l.clock.Add(time.Hour)}
	l.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { return errors.New("it is this host's own") }
	if got := l.addressFor(leasedPool, "b", "10.77.0.106"); !strings.Contains(got, "it is this host's own") {
		t.Error(got)
	}
	l.networks.CheckFree = drivertest.NoNetworks().CheckFree
	if got := l.addressFor(leasedPool, "b", "10.77.0.106"); !strings.Contains(got, dhcp.ErrRefused.Error()) {
		t.Error(got)
	}
	if s := l.Status(t.Context()).Pools; len(s) != 1 || s[0].Gateway != "10.77.0.1" {
		t.Errorf("%+v", s)
	}
}
