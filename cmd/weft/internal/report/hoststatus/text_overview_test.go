package hoststatus

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/listing"
)

func TestOverviewHasPortsThatDockerPublishes(t *testing.T) {
	h := Empty()
	h.Endpoints = []status.Endpoint{{ID: "e1", State: "up"}}
	ports := []listing.Port{{IP: netip.IPv4Unspecified(), PublicPort: 8000, PrivatePort: 80, Type: "tcp"}, {PrivatePort: 443, Type: "tcp"}}
	docker := []listing.Summary{{Name: "other"}, {Networks: []listing.Attachment{{Endpoint: "e1"}}, Ports: ports}}
	if got := h.overview(Form{Width: 80, Containers: docker}); !strings.Contains(got, "8000->80\n") || strings.Contains(got, "443") {
		t.Errorf("want only the published port in:\n%s", got)
	}
}

func TestOverviewHasOneLineForPeerAndNamesItsNetworks(t *testing.T) {
	peer := cluster.Peer{Name: "h3", VTEP: netip.MustParseAddr("198.51.100.160"), Networks: []uint32{13072008, 13965905, 7}}
	if err := json.Unmarshal([]byte(`{"sent":13,"received":12,"answered":11}`), &peer.Tunnel); err != nil {
		t.Fatal(err)
	}
	h := Empty()
	h.Networks = []status.Network{{ID: "n1", Name: "blue", VNI: 13072008}, {ID: "n2", Name: "red", VNI: 13965905}}
	h.Cluster.Peers = []cluster.Peer{peer}
	const want = "h3    198.51.100.160  reachable  11/13 answered  blue, red, 7\n"
	if got := h.overview(Form{Width: 80}); !strings.Contains(got, want) {
		t.Errorf("want %q in:\n%s", want, got)
	}
}
