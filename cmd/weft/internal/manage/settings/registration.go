package settings

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/registration"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
)

func proofPath(plugin *engine.Managed) string {
	return filepath.Join(filepath.Dir(AdminSocket(plugin)), registration.ProofFile)
}

// lacksProof reports whether the plugin is sure to register at its next start.
func lacksProof(plugin *engine.Managed) bool {
	_, err := os.Stat(proofPath(plugin))
	return errors.Is(err, fs.ErrNotExist)
}

// discardDoubtfulProof makes the plugin register at its next start, unless the engine shows that it has the driver.
func discardDoubtfulProof(ctx context.Context, plugin *engine.Managed) error {
	if lacksProof(plugin) || plugin.ProbeDriver(ctx) == nil {
		return nil
	}
	return os.Remove(proofPath(plugin))
}

// declinedToRegister reports whether the plugin has restarted without registering again. A dry run predicts it.
func (h Host) declinedToRegister(ctx context.Context, plugin *engine.Managed) bool {
	if h.Runner.DryRun {
		return !lacksProof(plugin)
	}
	var status hoststatus.Host
	err := admin.Get(ctx, AdminSocket(plugin), admin.PathStatus, &status)
	return err == nil && status.RegistrationDeclined
}
