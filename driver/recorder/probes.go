package recorder

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/policy/connections"
)

// A command's probe looks like any other packet, and a mark in it would let containers hide from the list. So the command
// says when it probes, and the recorder reads the firewall before and after.

// maxProbeTime ends the announcement of a command that was killed.
const maxProbeTime = 2 * time.Minute

// BeginProbe counts the packets of a path as weft's own, until [Recorder.EndProbe].
func (r *Recorder) BeginProbe(ctx context.Context, p connections.Probe) {
	r.ReadBeforeChange(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.probes[p] = r.c.Now().Add(maxProbeTime)
}

// EndProbe ends what [Recorder.BeginProbe] has begun.
func (r *Recorder) EndProbe(ctx context.Context, p connections.Probe) {
	r.ReadBeforeChange(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.probes, p)
}

func (r *Recorder) runningProbes(now time.Time) []connections.Probe {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.probes, func(_ connections.Probe, end time.Time) bool { return now.After(end) })
	return slices.Collect(maps.Keys(r.probes))
}
