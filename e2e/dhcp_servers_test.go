//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// dhcpSetup is a row of the table of servers in docs/install.md.
type dhcpSetup struct {
	name  string
	start func(*testing.T, *harness.LAN) []*dhcptest.Server

	omitsReservations bool // its lease file lacks the addresses that it reserves
	keepsReservations bool // its lease file has the addresses that it reserves even after a release
	reservesLate      bool // its reservation applies only once the client has no other lease
	keepsLastAddress  bool // it grants a client no other address of its range than the last one
}

var dhcpSetups = []dhcpSetup{
	{name: "failover", start: failoverPair, omitsReservations: true},
	{name: "networkd", start: networkdOnRouter, reservesLate: true},
	{name: "dnsmasq", start: onRouter(dhcptest.Dnsmasq)},
	{name: "kea", start: onRouter(dhcptest.Kea)},
	{name: "dhcpd", start: onRouter(dhcptest.ISC), omitsReservations: true},
	{name: "relay", start: keaBehindRelay},
	{name: "udhcpd", start: onRouter(dhcptest.Udhcpd), keepsReservations: true, keepsLastAddress: true},
}

// TestLeaseLifeAtEachDHCPServer takes containers through the life of a lease. After each step, the lease file of each
// server must agree with Docker.
func TestLeaseLifeAtEachDHCPServer(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "seven hosts wait for renewals; in make test-all, see TestContainersLeaseAddressesFromDHCPServer")
	if harness.Suite.Version.Major < 29 {
		t.Skip("earlier engines send no names of containers")
	}
	for _, setup := range dhcpSetups {
		t.Run(setup.name, func(t *testing.T) {
			t.Parallel()
			e := harness.NewEngine(t, nil)
			e.InstallPlugin(t)
			e.Net(t, "ip", "route", "add", "default", "via", harness.Client4)
			s := &dhcpSite{dhcpSetup: setup, e: e, servers: setup.start(t, e.LAN)}
			weftSays(t, e, "network create lan --lan", "Created lan")

			s.leaseAndKeep(t)
			s.restartServers(t)
			s.reserveInWeft(t)
			s.reserveAtServer(t)
			s.release(t)
			e.RemoveAll(t)
			e.CheckClean(t)
		})
	}
}

// reservedAtServer is outside the servers' range.
const reservedAtServer = "198.51.100.33"

// dhcpSite is a host with the network lan, and the DHCP servers of its LAN.
type dhcpSite struct {
	dhcpSetup
	e       *harness.Engine
	servers []*dhcptest.Server
}

// leaseAndKeep starts the container web, which keeps its lease through a renewal, a restart and a recreation.
func (s *dhcpSite) leaseAndKeep(t *testing.T) {
	t.Helper()
	s.e.Run(t, "web", "--network", "lan")
	first := s.e.PlaceOf(t, "web", "lan")
	s.wantLeased(t, "web", first.IPAddress)
	s.awaitRenewal(t, "web", s.servers)

	s.e.Must(t, "restart", "web")
	s.wantLeased(t, "web", first.IPAddress)

	s.e.Must(t, "rm", "-f", "web")
	s.e.Run(t, "web", "--network", "lan")
	s.wantLeased(t, "web", first.IPAddress)
	if now := s.e.PlaceOf(t, "web", "lan"); now != first {
		t.Errorf("web had %+v, and has %+v after its recreation", first, now)
	}
}

// restartServers kills and starts each server. Its partner, if it has one, renews the lease meanwhile.
func (s *dhcpSite) restartServers(t *testing.T) {
	t.Helper()
	for i, server := range s.servers {
		server.Stop()
		if partner := slices.Delete(slices.Clone(s.servers), i, i+1); len(partner) > 0 {
			s.awaitRenewal(t, "web", partner)
		}
		server.Resume()
		server.AwaitPartner()
	}
	s.awaitRenewal(t, "web", s.servers)
}

// reserveInWeft gives the new container db an address of the range, and then another. Each server of a failover pair
// owns one half of the range, so one of the two addresses is not of the server that answers db.
func (s *dhcpSite) reserveInWeft(t *testing.T) {
	t.Helper()
	low, high := "198.51.100.165", "198.51.100.188"
	if web := s.e.Address(t, "web", "lan"); web == low || web == high {
		low, high = "198.51.100.166", "198.51.100.187"
	}
	weftSays(t, s.e, "address reserve db "+low, "is reserved for db")
	s.e.Run(t, "db", "--network", "lan")
	s.wantLeased(t, "db", low)

	weftSays(t, s.e, "address reserve db "+high, "is reserved for db")
	if s.keepsLastAddress {
		s.e.Refuses(t, []string{"it offers " + low + " instead"}, "restart", "db")
		weftSays(t, s.e, "address reserve db "+low, "is reserved for db")
		s.e.Must(t, "start", "db")
		s.wantLeased(t, "db", low)
	} else {
		s.e.Must(t, "restart", "db")
		s.wantLeased(t, "db", high)
	}
	s.awaitRenewal(t, "db", s.servers)
}

// reserveAtServer reserves an address outside the range for the MAC address of web, which has a lease.
func (s *dhcpSite) reserveAtServer(t *testing.T) {
	t.Helper()
	before := s.e.PlaceOf(t, "web", "lan")
	s.e.Must(t, "stop", "web")
	for _, server := range s.servers {
		server.Change(func(c *dhcptest.Config) {
			c.Reservations = []dhcptest.Reservation{{MAC: before.MacAddress, Address: netip.MustParseAddr(reservedAtServer)}}
		})
		server.AwaitPartner()
	}
	s.e.Must(t, "start", "web")
	if s.reservesLate {
		s.wantAddress(t, "web", before.IPAddress)
		s.e.Must(t, "stop", "web")
		s.forget(t, "web")
		s.e.Must(t, "start", "web")
	}
	if !s.omitsReservations {
		s.wantLeased(t, "web", reservedAtServer)
		return
	}
	s.wantAddress(t, "web", reservedAtServer)
	waittest.Until(t, "a server logs that it has granted "+reservedAtServer, func() bool {
		return slices.ContainsFunc(s.servers, func(server *dhcptest.Server) bool {
			return strings.Contains(server.Log(), "DHCPACK on "+reservedAtServer+" to "+before.MacAddress)
		})
	})
}

// release removes web and db, and frees their addresses. Only the lease of a third container may be left. Without that
// one, networkd 257 would not update its lease file.
func (s *dhcpSite) release(t *testing.T) {
	t.Helper()
	s.e.Run(t, "cam", "--network", "lan")
	cam := s.e.Address(t, "cam", "lan")
	for _, name := range []string{"web", "db"} {
		s.e.Must(t, "rm", "-f", name)
		s.forget(t, name)
	}
	for _, server := range s.servers {
		waittest.For(t, "the server frees all other addresses", func() error {
			leases := server.LeaseFile()
			if s.keepsReservations {
				delete(leases, netip.MustParseAddr(reservedAtServer))
			}
			if len(leases) != 1 {
				return fmt.Errorf("it has %v", leases)
			}
			return nil
		})
	}
	s.wantLeased(t, "cam", cam)
}

func (s *dhcpSite) forget(t *testing.T, name string) {
	t.Helper()
	weftSays(t, s.e, "address forget "+name, "is released at the DHCP server")
}

// wantAddress checks that the router reaches a container at an address, and is its gateway.
func (s *dhcpSite) wantAddress(t *testing.T, name, address string) {
	t.Helper()
	if p := s.e.PlaceOf(t, name, "lan"); p.IPAddress != address || p.Gateway != harness.Client4 {
		t.Fatalf("%s has %+v, want %s with the router as its gateway", name, p, address)
	}
	s.e.Sees(t, s.e.LAN.Client, address+":80", name)
}

// wantLeased is like wantAddress, and also checks that each server has leased the address to the container.
func (s *dhcpSite) wantLeased(t *testing.T, name, address string) {
	t.Helper()
	s.wantAddress(t, name, address)
	for _, server := range s.servers {
		awaitLeaseBeyond(t, server, s.e.PlaceOf(t, name, "lan"), time.Now())
	}
}

// awaitRenewal waits until a container's lease ends later than it does now, at these servers and in weft.
func (s *dhcpSite) awaitRenewal(t *testing.T, name string, servers []*dhcptest.Server) {
	t.Helper()
	const rounding = 2 * time.Second // Lease files count whole seconds.
	p := s.e.PlaceOf(t, name, "lan")
	ends := time.Now().Add(siteConfig.Lease)
	for _, server := range servers {
		awaitLeaseBeyond(t, server, p, ends.Add(rounding))
	}
	socket := filepath.Join(s.e.State(t), "admin.sock")
	waittest.For(t, "weft accepts the renewal for "+name, func() error {
		var status struct{ Pools []poolstatus.Pool }
		if err := admin.Get(t.Context(), socket, admin.PathStatus, &status); err != nil {
			return err
		}
		leases := status.Pools[0].DHCP.Leases
		for _, l := range leases {
			if l.Address.String() == p.IPAddress && l.Expires.After(ends) {
				return nil
			}
		}
		return fmt.Errorf("it has %+v", leases)
	})
}

// awaitLeaseBeyond waits until the server has a lease of the address for the MAC address, which ends after a time.
func awaitLeaseBeyond(t *testing.T, server *dhcptest.Server, p harness.Place, after time.Time) {
	t.Helper()
	waittest.For(t, fmt.Sprintf("a lease of %s for %s beyond %s", p.IPAddress, p.MacAddress, after.Format(time.DateTime)), func() error {
		leases := server.LeaseFile()
		if l := leases[netip.MustParseAddr(p.IPAddress)]; l.MAC != p.MacAddress || !l.Ends.After(after) {
			return fmt.Errorf("the server has %v", leases)
		}
		return nil
	})
}
