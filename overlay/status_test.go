package overlay

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// The status reports a host that has an overlay network but is not configured for a cluster.
func TestStatusReportsOverlayWithoutCluster(t *testing.T) {
	created := time.Now().Add(-time.Hour).UTC()
	key := JoinConfig{Keys: [][]byte{make([]byte, cluster.KeyLen)}}
	for _, c := range []struct {
		join     JoinConfig
		networks int
		want     time.Time
	}{{JoinConfig{}, 0, time.Time{}}, {JoinConfig{}, 2, created}, {key, 2, time.Time{}}} {
		b := newFakeHost(t)
		b.start(c.join)
		for i := range c.networks {
			n := testNetwork(42)
			n.VNI, n.Created = uint32(42+i), created.Add(time.Duration(i)*time.Minute)
			b.c.Publish(n, nil)
		}
		if got := b.c.Status().Alone; !got.Equal(c.want) {
			t.Errorf("%d networks, %d keys: since %s, want %s", c.networks, len(c.join.Keys), got, c.want)
		}
	}
}

// If a cable is pulled, on this host or the remote host, the remedy suggests more than opening a port.
func TestTunnelRemedyMentionsMissingUnderlay(t *testing.T) {
	lan := func(link, net string) datapath.Underlay {
		return datapath.Underlay{Link: link, Net: netip.MustParsePrefix(net)}
	}
	first, second := lan("eth1", "192.168.2.0/24"), lan("eth0", "192.168.1.0/24")
	for name, x := range map[string]struct {
		upUnderlays   []datapath.Underlay
		downUnderlays []cluster.Warning
		vtep          string
		want          string
	}{
		"one LAN":     {[]datapath.Underlay{second}, nil, "192.168.1.12", "open"},
		"same LAN":    {[]datapath.Underlay{first, second}, nil, "192.168.2.12", "open"},
		"pulled here": {[]datapath.Underlay{second}, []cluster.Warning{{}}, "192.168.2.12", "this host lacks"},
		"there":       {[]datapath.Underlay{first, second}, nil, "192.168.1.12", "it uses the LAN 192.168.1.0/24, and this host 192.168.2.0/24"},
	} {
		b := newFakeHost(t)
		b.c.upUnderlays, b.c.downUnderlays = x.upUnderlays, x.downUnderlays
		list := []cluster.Warning{{ID: "b", Remedy: "open"}}
		peers := []cluster.Peer{{ID: "a", VTEP: netip.MustParseAddr("192.168.9.9")}, {ID: "b", VTEP: netip.MustParseAddr(x.vtep)}}
		if got := b.c.addUnderlayRemedy(list, peers)[0].Remedy; !strings.Contains(got, x.want) {
			t.Errorf("%s: %q, want %q", name, got, x.want)
		}
	}
}
