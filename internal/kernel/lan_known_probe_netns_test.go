package kernel

import (
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestKnownAddressOfDeviceIsTaken(t *testing.T) {
	t.Parallel()
	k, _, _ := newLAN(t)
	for _, a := range occupied {
		wantHolder(t, k, "lan0", a, deviceMAC) // from now on, the link loses no frame
		holder, taken, err := k.ProbeOnLAN(t.Context(), datapath.Probe{Link: "lan0", Addr: a, Known: true})
		if err != nil || !taken || holder != deviceMAC {
			t.Errorf("probe %s: holder %q, taken %t, %v", a, holder, taken, err)
		}
	}
}

func TestKnownAddressGetsOneProbeAndReportsLateReply(t *testing.T) {
	t.Parallel()
	k, host, lanDevice := newLAN(t)
	k.probeInterval = lan.ProbeInterval
	heard := capture(t, lanDevice, "arp")
	var reported atomic.Bool
	p := datapath.Probe{Link: "lan0", Addr: vacant[0], Known: true, LateReply: func(from datapath.MAC) { reported.Store(from == deviceMAC) }}
	probes := 0
	waittest.Until(t, "a late reply is reported", func() bool { // on a stalled machine, the reply can come too late
		if _, _, err := k.ProbeOnLAN(t.Context(), p); err != nil {
			t.Fatal(err)
		}
		probes++
		stop := sendRepeatedly(t, lanDevice, ether(hostMAC, deviceMAC, unix.ETH_P_ARP, arpPacket(2, deviceMAC, "10.9.0.99", "0.0.0.0")))
		defer stop()
		awaitProbes(t, host, 0)
		return reported.Load()
	})
	request := hostMAC.String() + " > ff:ff:ff:ff:ff:ff"
	if got := strings.Count(heard(probes, request), request); got != probes {
		t.Errorf("%d frames for %d probes", got, probes)
	}
}
