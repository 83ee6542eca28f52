package overlay

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/overlay/internal/paths"
	"github.com/weftnet/weft/overlay/internal/tunnelmon"
)

func TestUnencryptedNetworkAcrossNATIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeHost(t)
		b.reach = map[string]cluster.Reach{"you": {NAT: &cluster.NAT{There: netip.MustParseAddr("203.0.113.11")}}}
		b.start(JoinConfig{Keys: [][]byte{make([]byte, cluster.KeyLen)}})
		b.c.c.Network = &pipeEnd{fakeHost: b}
		b.c.tunnels = b.c.newMonitor(paths.Beat)
		b.run()
		b.waitFor("transport", func() bool { return len(b.transports) == 1 })
		b.mu.Lock()
		b.others = []cluster.Advertisement{otherHost("10.44.0.0/16")}
		b.mu.Unlock()
		n := testNetwork(4242)
		if err := b.c.Admit(t.Context(), &n); err == nil || !strings.Contains(err.Error(), tunnelmon.NATRemedy) {
			t.Errorf("create it where another host has it: %v", err)
		}

		// Both hosts created the network before they heard of each other, and no heartbeat arrives.
		b.c.Publish(n, nil)
		b.c.table.Heard("you", "there")
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: otherHost("10.44.0.0/16")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if list := b.c.Status().Warnings; len(list) != 1 || list[0].Remedy != tunnelmon.NATRemedy {
			t.Errorf("warnings %+v", list)
		}
	})
}
