package driver

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestPolicyChangeUnderFloodPassesNothingThatBothPoliciesForbid switches between two policies that forbid the same
// packets by different set elements. The sender floods the port, so that one of its packets is often between two
// lookups when the kernel commits a transaction.
func TestPolicyChangeUnderFloodPassesNothingThatBothPoliciesForbid(t *testing.T) {
	for _, c := range []floodedChange{
		{"by default or by a rule", "web", "db", "policy=closed\nallow web -> db icmp", "policy=open\ndeny web -> db"},
		{"by default or by a range of ports", "web", "db", "policy=closed\nallow web -> db icmp", "policy=open\ndeny web -> db udp 90-110"},
		{"by default or by a range within a rule", "host", "db", "policy=closed", "policy=closed\nallow host -> db\ndeny host -> db udp 90-110"},
		{"all ports or one", "host", "db", "deny host -> db", "deny host -> db udp 99"},
		{"as any container or as a group", "web", "db", "deny * -> db", "deny web -> db"},
		{"in one subnet or another", "web", "internet", "deny web -> 8.0.0.0/8", "deny web -> 8.0.0.0/9"},
		{"as the internet or as an address", "web", "internet", "deny web -> internet", "deny web -> 8.8.8.8"},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, func(p testPeer) string { return p.v4 }) })
	}
	for _, c := range []floodedChange{
		{"IPv6, by default or by a range of ports", "web", "db", "policy=closed\nallow web -> db icmp", "policy=open\ndeny web -> db udp 90-110"},
		{"IPv6, in one subnet or another", "web", "internet", "deny web -> 2a00::/16", "deny web -> 2a00::/17"},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, func(p testPeer) string { return p.v6 }) })
	}
}

// floodedChange has two policies, one and other, that both forbid UDP port 99 between two peers.
type floodedChange struct{ name, from, to, one, other string }

// run switches between the policies while the sender floods the given address of the receiver.
func (c floodedChange) run(t *testing.T, address func(testPeer) string) {
	t.Helper()
	p := newPoliced(t, map[string]any{"policy": "closed"}, map[string]string{"web": "web", "db": "db"})
	p.set(t, c.other)
	arrived := countDatagrams(t, p.all[c.to], "99")
	flood(t, p.all[c.from], net.JoinHostPort(address(p.all[c.to]), "99"))
	for range tiertest.Size(t, 10, 1) {
		p.set(t, c.one)
		p.set(t, c.other)
	}
	if n := arrived.Swap(0); n != 0 {
		t.Errorf("%d packets passed that both policies forbid", n)
	}
	for range tiertest.Size(t, 2, 1) {
		p.setAndCrash(t, c.one)
		p.setAndCrash(t, c.other)
	}
	if n := arrived.Swap(0); n != 0 {
		t.Errorf("%d packets passed while repair finished the change", n)
	}

	// Control: the same packets arrive when the policy allows them.
	p.set(t, "policy=open")
	waittest.For(t, "the flood arrives", func() error {
		if arrived.Load() == 0 {
			return errors.New("nothing arrives in an open network")
		}
		return nil
	})
}

// setAndCrash records a policy, and restarts the plugin before the kernel has it.
func (p policed) setAndCrash(t *testing.T, text string) {
	t.Helper()
	n := p.d.networks[net1]
	rec := n.rec
	rec.Options.Policy = aPolicy(t, text)
	if err := p.d.saveNetworkLocked(t.Context(), n, rec); err != nil {
		t.Fatal(err)
	}
	p.restart()
	p.idle("the restart")
}

// countDatagrams counts the datagrams that arrive at a UDP port until the test ends.
func countDatagrams(t *testing.T, at testPeer, port string) *atomic.Int64 {
	t.Helper()
	var conn net.PacketConn
	var err error
	at.ns.Do(func() { conn, err = (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", "[::]:"+port) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	var count atomic.Int64
	go func() {
		buffer := make([]byte, 1)
		for {
			if _, _, err := conn.ReadFrom(buffer); err != nil {
				return
			}
			count.Add(1)
		}
	}()
	return &count
}

// flood sends datagrams without a pause until the test ends.
func flood(t *testing.T, from testPeer, to string) {
	t.Helper()
	var conn net.Conn
	var err error
	from.ns.Do(func() { conn, err = (&net.Dialer{}).DialContext(t.Context(), "udp", to) })
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	var sender sync.WaitGroup
	sender.Go(func() {
		defer func() { _ = conn.Close() }()
		for ctx.Err() == nil {
			_, _ = conn.Write([]byte("x")) // the host's own packets fail when its firewall drops them
		}
	})
	t.Cleanup(sender.Wait)
}
