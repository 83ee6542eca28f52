package kernel

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

func TestGuardIsRemovedIfForwardingCannotBeEnabled(t *testing.T) {
	k, host := newKernel(t)
	var refused4, refused6 error
	host.PrivateMounts(func() error {
		const flags = unix.MS_BIND | unix.MS_REMOUNT | unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
		err := errors.Join(unix.Mount("/proc/sys", "/proc/sys", "", unix.MS_BIND, ""), unix.Mount("", "/proc/sys", "", flags, ""))
		if err == nil {
			_, refused4 = k.Ensure(t.Context(), datapath.State{Forward4: true})
			_, refused6 = k.Ensure(t.Context(), datapath.State{Forward6: true})
		}
		return err
	})
	if refused4 == nil || refused6 == nil {
		t.Error("forwarding was switched on by a file that cannot be written")
	}
	if v4, v6 := k.Guarded(); v4 || v6 {
		t.Errorf("still guarded: IPv4 %t, IPv6 %t", v4, v6)
	}
	ensure(t, k, datapath.State{Forward4: true, Forward6: true})
	if v4, v6 := k.Guarded(); !v4 || !v6 {
		t.Errorf("guarded once it forwards: IPv4 %t, IPv6 %t", v4, v6)
	}
}
