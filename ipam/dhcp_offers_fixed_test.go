package ipam

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/dhcp"
)

// otherOfferServer grants a requested address only to a client that insists.
type otherOfferServer struct{ *modelServer }

func (s otherOfferServer) AcquireAfter(
	ctx context.Context, link string, client dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	if client.Insist == nil || !client.Insist() {
		return dhcp.Lease{}, dhcp.ErrRefused
	}
	return s.modelServer.AcquireAfter(ctx, link, client, want, within, first)
}

func TestRefusalOfFixedAddressNamesDevice(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.dhcp.Servers = otherOfferServer{l.server}
	l.devicesAt(firstLeased)
	if got := l.addressFor(leasedPool, "web", firstLeased); !strings.HasSuffix(got, "a printer has it") {
		t.Error(got)
	}
	l.wantAtServer()
}

// Identities are compared with reflect.DeepEqual, for which no two functions are equal.
func TestKeptClientDoesNotInsist(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.dhcp.Servers = otherOfferServer{l.server}
	l.startContainer("web", firstLeased, firstLeased)
	if l.only().leases.At(netip.MustParseAddr(firstLeased)).Identity.Insist != nil {
		t.Error("the client of the lease insists")
	}
}
