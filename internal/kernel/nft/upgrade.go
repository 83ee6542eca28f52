package nft

import (
	"context"

	"github.com/weftnet/weft/internal/datapath"
)

// Renew replaces tables of another version, in one transaction. They keep their elements and get those in need. Renew
// does nothing to tables of this version. It must precede any other change.
func (f *Firewall) Renew(ctx context.Context, need []datapath.Element) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.old || f.intact {
		return nil
	}
	if _, err := f.applyLocked(ctx, need, nil); err != nil {
		return err
	}
	if !f.intact { // nothing needs the tables yet; the first network replaces them
		return nil
	}
	f.rebuilt = false
	f.log.WithField("version", f.rs.Version).Info("replaced the nft tables of another version")
	return nil
}
