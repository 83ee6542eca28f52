package daemon

import (
	"cmp"
	"context"
	"time"
)

// writeCheckTimeout is how long the status waits for a disk on which a write has failed.
const writeCheckTimeout = 2 * time.Second

// writeError returns why the records cannot be written, or "".
func (p *components) writeError(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, writeCheckTimeout)
	defer cancel()
	if err := cmp.Or(p.weft.WriteError(ctx), p.run.WriteError(ctx)); err != nil {
		return err.Error()
	}
	return ""
}
