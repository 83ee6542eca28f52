package overlay

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// TestPlainNAT: the user is warned that an unencrypted network does not work across NAT.
func TestPlainNAT(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.reach = map[string]cluster.Reach{"you": {NAT: &cluster.NAT{There: netip.MustParseAddr("203.0.113.11")}}}
		b.start(JoinConfig{Keys: [][]byte{make([]byte, cluster.KeyLen)}})
		b.run()
		b.soon("transport", func() bool { return len(b.transports) == 1 })
		b.mu.Lock()
		b.others = []cluster.Advertisement{other("10.44.0.0/16")}
		b.mu.Unlock()
		n := blue(4242)
		if err := b.c.Admit(t.Context(), &n); err == nil || !strings.Contains(err.Error(), plainNATRemedy) {
			t.Errorf("create it where another host has it: %v", err)
		}

		rec := blue(4242) // both were created before the hosts heard of each other
		rec.VNI, rec.Port = 4242, 4793
		b.c.tunnels.update([]cluster.Peer{{ID: "you", Name: "there", VTEP: vtep(1), Networks: []uint32{4242}}}, map[uint32]record.Network{4242: rec}, time.Now())
		if list := b.c.tunnels.troubles(time.Now().Add(time.Minute)); len(list) != 1 || list[0].Remedy != plainNATRemedy {
			t.Errorf("troubles %+v", list)
		}
	})
}
