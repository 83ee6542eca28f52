package kernel

import (
	"context"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// membarrierGlobal is MEMBARRIER_CMD_GLOBAL of membarrier(2).
	membarrierGlobal = 1
	// awaitPacketsLimit limits the wait on a host whose processors are stalled.
	awaitPacketsLimit = time.Second
	// awaitPacketsGuess is the wait if the kernel refuses the call, as it does with nohz_full. The firewall takes
	// microseconds for a packet.
	awaitPacketsGuess = 20 * time.Millisecond
)

// AwaitPackets waits until the firewall has finished with the packets that it is checking now. It checks each within an
// RCU read-side critical section, and membarrier(2) waits for a grace period, which usually takes some milliseconds.
//
// Upstream: Linux 6.18: kernel/sched/membarrier.c, MEMBARRIER_CMD_GLOBAL.
func (*Kernel) AwaitPackets(ctx context.Context) {
	refused := make(chan bool, 1)
	go func() {
		_, _, errno := unix.Syscall(unix.SYS_MEMBARRIER, membarrierGlobal, 0, 0)
		refused <- errno != 0
	}()
	ctx, cancel := context.WithTimeout(ctx, awaitPacketsLimit)
	defer cancel()
	select {
	case mustGuess := <-refused:
		if !mustGuess {
			return
		}
	case <-ctx.Done():
		return
	}
	select {
	case <-time.After(awaitPacketsGuess):
	case <-ctx.Done():
	}
}
