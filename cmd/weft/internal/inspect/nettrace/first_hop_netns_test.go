package nettrace

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestProbeFirstHopTellsDuplicatesFromProxies(t *testing.T) {
	t.Parallel()
	const (
		peerMAC, deviceMAC = "02:00:00:00:00:02", "02:00:00:00:00:03"
		proxyARP           = `ip link add up0 up type veth peer name up1; ip link set up1 up; ip route add 10.9.0.0/30 dev up0
			sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.eth0.proxy_arp=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0`
		off = "ip addr flush dev eth0"
	)
	for name, c := range map[string]struct {
		host, peer, device string
		want               FirstHop
	}{
		"healthy":                 {},
		"peer off":                {peer: off, want: FirstHop{Silent: true}},
		"peer's address taken":    {device: "ip addr add 10.9.0.2/32 dev eth0", want: FirstHop{Duplicates: []string{peerMAC, deviceMAC}}},
		"own address taken":       {device: "ip addr add 10.9.0.1/32 dev eth0", want: FirstHop{SourceDuplicates: []string{deviceMAC}}},
		"proxy ARP":               {device: proxyARP},
		"peer behind a proxy":     {peer: off, device: proxyARP},
		"proxy that takes probes": {device: "ip route add local 10.9.0.0/24 dev lo; sysctl -qw net.ipv4.conf.eth0.accept_local=1"},
		"own second card":         {host: "ip link add lan1 up type veth peer name p1; ip link set p1 up master lan0"},
		"link without ARP":        {host: "ip link set lan0 arp off"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			host, peer, device := netnstest.Enter(t), netnstest.New(t), netnstest.New(t)
			host.Exec("sh", "-ec", `ip link add lan0 up type bridge; ip addr add 10.9.0.1/24 dev lan0
				ip link add p2 up master lan0 type veth peer name peer0 address `+peerMAC+`
				ip link add p3 up master lan0 type veth peer name device0 address `+deviceMAC+"\n"+c.host)
			peer.Take("peer0", "eth0", netip.MustParsePrefix("10.9.0.2/24"))
			device.Take("device0", "eth0", netip.MustParsePrefix("10.9.0.50/24"))
			peer.Exec("sh", "-ec", c.peer)
			device.Exec("sh", "-ec", c.device)
			here := currentNamespace(t)
			waittest.For(t, "the result, once the links forward", func() error {
				got, err := here.ProbeFirstHop(t.Context(), netip.MustParseAddr("10.9.0.2"))
				if len(got.Duplicates) > len(c.want.Duplicates) || len(got.SourceDuplicates) > len(c.want.SourceDuplicates) {
					t.Fatalf("false alarm: %+v", got)
				}
				same := got.Silent == c.want.Silent && slices.Equal(got.Duplicates, c.want.Duplicates) &&
					slices.Equal(got.SourceDuplicates, c.want.SourceDuplicates)
				if err == nil && !same {
					err = fmt.Errorf("got %+v, want %+v", got, c.want)
				}
				return err
			})
		})
	}
}
