package kernel

import (
	"testing"
)

// TestWaitMACFreeAndPresent: both calls find a sub-interface by its name. TestSettle in rtnl covers the wait itself.
func TestWaitMACFreeAndPresent(t *testing.T) {
	k, host := newKernel(t)
	host.Exec("sh", "-ec", "ip link add eth0 up type veth peer name eth1; ip link add wfc2 link eth0 type macvlan mode bridge")
	if err := k.WaitMACFree(t.Context(), "wfc2"); err != nil {
		t.Error(err)
	}
	wantError(t, k.WaitMACFree(t.Context(), "wfc9"), "wfc9")
	for name, want := range map[string]bool{"wfc2": true, "wfc9": false} {
		if there, err := k.Present(name); err != nil || there != want {
			t.Errorf("%s present: %t, %v", name, there, err)
		}
	}
}
