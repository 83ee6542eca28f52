package install

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/cmd/weft/internal/manage/upgradenotes"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// PrintUpgradeNotes prints the steps that this host needs if the bundle replaces the plugin.
func (in Installation) PrintUpgradeNotes(ctx context.Context, plugin *engine.Managed) {
	config, err := in.bundleConfig()
	if err != nil {
		return // The upgrade reports it.
	}
	facts, err := upgradenotes.Read(ctx, in.Host.Docker.Client, plugin)
	if err != nil {
		in.Host.Warn(fmt.Sprintf("cannot tell all steps that this host needs: %v; read docs/upgrade.md", err))
	}
	facts.Installed = versionNumber(plugin.Config)
	facts.Bundled = versionNumber(config)
	for _, note := range facts.Notes() {
		in.Host.Warn(remedy.Installation{Plugin: in.Name}.Adapt(note))
	}
}
