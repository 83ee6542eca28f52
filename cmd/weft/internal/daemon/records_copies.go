package daemon

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/store"
)

// copiesKey is the key of a record that marks a state as restored from a backup and not used by Docker since. Its value
// counts the backups between the original records and these. A new plugin cannot know whether the writer of a backup
// was removed or only stopped. But Docker calls a plugin by its name, so it only uses the true successor.
const copiesKey = "host/copies"

// usingCalls are the calls with which the engine begins or ends the use of a network or an address.
var usingCalls = []string{
	plugin.PathCreateNetwork, plugin.PathDeleteNetwork, plugin.PathCreateEndpoint, plugin.PathDeleteEndpoint, plugin.PathAllocateNetwork,
	plugin.PathRequestPool, plugin.PathReleasePool, plugin.PathRequestAddress, plugin.PathReleaseAddress,
}

// readCopies returns the value of copiesKey: 0 for a plugin's own records.
func readCopies(ctx context.Context, db *store.Bolt) (int, error) {
	text, err := optionalValue(ctx, db, copiesKey)
	copies, _ := strconv.Atoi(text) // A missing record counts as 0.
	return copies, err
}

// observeCall runs after each call from Docker, and updates the metrics. The first of usingCalls that succeeds deletes
// copiesKey, which makes restored records this plugin's own.
func (d *daemon) observeCall(call string, took time.Duration, failure error) {
	if d.metrics != nil {
		d.metrics.Call(call, took, failure)
	}
	if "/"+call == plugin.PathCreateEndpoint { // The proof should exist before Join gives Docker something to forget.
		d.registration.Confirm()
	}
	if failure != nil || !slices.Contains(usingCalls, "/"+call) {
		return
	}
	p, err := d.recoveredComponents()
	if err != nil || !p.copied.Load() {
		return
	}
	if err := p.weft.Delete(context.Background(), copiesKey); err != nil {
		d.log.WithError(err).Warn("could not record that the records from the kernel are in use; the next call tries again")
		return
	}
	p.copied.Store(false)
}
