//go:build e2e

package guarantees

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// shownStatus is the part of weft status --json that tells a user about bindings, leases and conflicts.
type shownStatus struct {
	Pools []struct {
		Names []shownBinding
		DHCP  struct{ Leases []shownLease }
	}
	Endpoints []struct{ Conflicts []shownConflict }
}

type shownBinding struct {
	Name    string
	Address netip.Addr
}

type shownLease struct {
	Address netip.Addr
	Expires time.Time
	Trouble string
}

type shownConflict struct {
	Address netip.Addr
	MAC     string
	GaveWay bool
}

func (r *runner) status() shownStatus { return statusOf(r.t, r.engine) }

func statusOf(t *testing.T, e engine) (s shownStatus) {
	t.Helper()
	waittest.For(t, "weft's status", func() error { return admin.Get(t.Context(), e.adminSocket(), admin.PathStatus, &s) })
	return s
}

// addressesOf returns the addresses that are bound to or reserved for a name.
func (s shownStatus) addressesOf(name string) (list []netip.Addr) {
	for _, pool := range s.Pools {
		for _, b := range pool.Names {
			if b.Name == name {
				list = append(list, b.Address)
			}
		}
	}
	return list
}

// lease returns the lease of an address, which is empty if there is none.
func (s shownStatus) lease(ip netip.Addr) shownLease {
	for _, pool := range s.Pools {
		for _, l := range pool.DHCP.Leases {
			if l.Address == ip {
				return l
			}
		}
	}
	return shownLease{}
}

func (l shownLease) isGood() bool { return l.Address.IsValid() && l.Trouble == "" }

func (s shownStatus) conflicts() (list []shownConflict) {
	for _, endpoint := range s.Endpoints {
		list = append(list, endpoint.Conflicts...)
	}
	return list
}

func (s shownStatus) hasConflict(ip netip.Addr, mac string) bool {
	return slices.Contains(s.conflicts(), shownConflict{Address: ip, MAC: mac})
}
