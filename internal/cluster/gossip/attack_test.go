package gossip

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

// packetFor returns an unencrypted memberlist packet.
func packetFor(m message) []byte {
	return append([]byte{tagLabel, byte(len(label)), 'w', 'e', 'f', 't', tagUser}, m.encode()...)
}

// A forged packet does not stop the exchange of advertisements. Without a password, anybody on the network can send
// one; with a password, any member can.
func TestForgedPacketDoesNotStopAdvertisements(t *testing.T) {
	for name, keys := range map[string][][]byte{"no password": nil, "password": {testKey(1)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *wires) {
				nodes := w.cluster(t, 3, func(c *Config) { c.Keys = keys })
				a, b, bad := nodes[0], nodes[1], nodes[2]
				a.set(5, 1)
				b.set(5, 2)
				within(t, 10*time.Second, "both know each other", func() bool { return a.sees(5, b, 2) && b.sees(5, a, 1) })

				forged := message{From: bad.id, At: bad.bind, Acks: []ack{{5, end}, {6, end}}, Advertisements: []cluster.Report{
					{Advertisement: atEnd(cluster.Advertisement{Host: bad.id, VNI: 9, VTEP: bad.addr})},
					{Advertisement: atEnd(cluster.Advertisement{Host: bad.id, VNI: 5, VTEP: bad.addr})},
					{Advertisement: atEnd(cluster.Advertisement{Host: a.id, VNI: 5, VTEP: bad.addr})},
					{Advertisement: atEnd(cluster.Advertisement{Host: b.id, VNI: 5, VTEP: bad.addr})},
					{Advertisement: cluster.Advertisement{Host: a.id, VNI: 5, Version: end, Gone: true}},
					{Advertisement: cluster.Advertisement{Host: b.id, VNI: 5, Version: end, Gone: true}},
					{Advertisement: cluster.Advertisement{
						Host: bad.id, VNI: 5, VTEP: bad.addr, Version: 3, Endpoints: []cluster.Endpoint{{MAC: mac(3), Timestamp: end}},
					}},
				}}
				outsider := &memory{wires: w, addr: netip.AddrPortFrom(w.addr(), w.port)}
				for _, to := range []*node{a, b} {
					if keys != nil {
						to.receive(forged) // deliver the message as if a member with the password had sent it
						continue
					}
					for range 3 {
						if _, err := outsider.WriteTo(packetFor(forged), to.bind.String()); err != nil {
							t.Fatal(err)
						}
					}
				}
				within(t, 5*time.Second, "it is told", func() bool { return len(a.Warnings()) > 0 && len(b.Warnings()) > 0 })
				churn(t, []*node{a, b}, 5, 4)
			})
		})
	}
}

func TestFloodOfForgedMessagesDoesNotFillLog(t *testing.T) {
	simulate(t, func(t *testing.T, w *wires) {
		x := w.run(t, w.host(0))
		x.set(5)
		for i := range 3000 {
			from := fmt.Sprint("forged-", i)
			x.receive(message{From: from, Advertisements: []cluster.Report{{Advertisement: atEnd(cluster.Advertisement{Host: from, VNI: 5, VTEP: x.addr})}}})
			_, _ = logWriter{x.Gossip}.Write(fmt.Appendf(nil, "[ERR] Decrypt packet failed: x from=192.0.2.%d:%d", i%250, i))
		}
		if n := len(x.logged("")); n > 32+5 {
			t.Errorf("%d lines", n)
		}
		if n := len(x.Warnings()); n > maxWarnings {
			t.Errorf("%d warnings", n)
		}
	})
}
