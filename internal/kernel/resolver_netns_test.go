package kernel

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// If the host has an address on a network only for DNS, containers reach no other port at any of the host's addresses,
// and no other DNS server of the host.
func TestResolverBridgeExposesOnlyDNSOnHost(t *testing.T) {
	t.Parallel()
	host, container := netnstest.Enter(t), netnstest.New(t)
	host.Exec("sh", "-ec", `
		ip link set lo up; ip addr add 10.9.0.1/32 dev lo
		ip link add wfb0 type bridge; ip addr add 10.44.0.1/16 dev wfb0; ip addr add fd44::1/64 dev wfb0 nodad; ip link set wfb0 up
		ip addr add fe80::1/64 dev wfb0 nodad; ip addr add 10.44.0.254/16 dev wfb0
		ip link add h0 type veth peer name peer; ip link set h0 master wfb0; ip link set h0 up`)
	container.Take("peer", "eth0", netip.MustParsePrefix("10.44.0.2/16"), netip.MustParsePrefix("fd44::2/64"))
	container.Gateway(netip.MustParseAddr("10.44.0.1"))
	for _, port := range []int{datapath.DNSPort, datapath.DNSListenPort, 80} {
		l, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
	}
	connect := func(to string, limit time.Duration) (err error) {
		var c net.Conn
		container.Do(func() { c, err = net.DialTimeout("tcp", to, limit) })
		if err != nil {
			return err
		}
		return c.Close()
	}
	open := []string{"10.44.0.1:53", "[fd44::1]:53"}
	// The zone is an index, because package net caches the names of interfaces across namespaces.
	index, _, _ := strings.Cut(container.Exec("ip", "-o", "link", "show", "eth0"), ":")
	closed := []string{"10.44.0.1:80", "10.9.0.1:80", "10.9.0.1:53", "[fd44::1]:80", "10.44.0.254:53", "[fe80::1%" + index + "]:53"}
	for _, to := range slices.Concat(open, closed) { // wait until the new links pass traffic
		waittest.For(t, "without the table", func() error { return connect(to, time.Second) })
	}
	fw, err := nft.NewFirewall(quiet(), "weft", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fw.Close)
	els := []datapath.Element{
		{Set: datapath.SetBridges, Link: "wfb0"},
		{Set: datapath.SetInternal, Link: "wfb0"},
		{Set: datapath.SetResolver, Link: "wfb0"},
		{Set: datapath.SetDNS, Link: "wfb0", Net: prefix("10.44.0.1/32")},
		{Set: datapath.SetDNS, Link: "wfb0", Net: prefix("fd44::1/128")},
	}
	if _, err := fw.Add(t.Context(), els); err != nil {
		t.Fatal(err)
	}
	for _, to := range open {
		if err := connect(to, waittest.Timeout); err != nil {
			t.Error(err)
		}
	}
	for _, to := range closed {
		if connect(to, silence) == nil {
			t.Errorf("a container reaches %s", to)
		}
	}
	awaitPing(t, container, "10.44.0.1")
}
