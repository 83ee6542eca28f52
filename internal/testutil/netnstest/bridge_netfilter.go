package netnstest

import (
	"os"
	"testing"

	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// HasBridgeNetfilter reports whether the module br_netfilter is loaded. Docker 27 and later may not load it, and a test
// must not: it changes how the machine's own bridges work.
func HasBridgeNetfilter() bool {
	_, err := os.Stat("/proc/sys/net/bridge")
	return err == nil
}

// NeedBridgeNetfilter skips and lists a test if br_netfilter is not loaded. In `make test-all` the test fails.
func NeedBridgeNetfilter(tb testing.TB) {
	tb.Helper()
	if HasBridgeNetfilter() {
		return
	}
	defer listIfSkipped(tb, "modprobe br_netfilter")
	tiertest.OnlyAll(tb, "needs br_netfilter, which this machine has not loaded")
	tb.Fatal("needs br_netfilter; type: modprobe br_netfilter")
}

// FilterBridges sets whether bridged packets pass the IP firewall, in the network namespace of the calling thread.
// Without br_netfilter they never do.
func FilterBridges(tb testing.TB, on bool) {
	tb.Helper()
	if !on && !HasBridgeNetfilter() {
		return
	}
	NeedBridgeNetfilter(tb)
	value := "0"
	if on {
		value = "1"
	}
	for _, firewall := range []string{"iptables", "ip6tables"} {
		if err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-"+firewall, []byte(value), 0); err != nil {
			tb.Fatal(err)
		}
	}
}
