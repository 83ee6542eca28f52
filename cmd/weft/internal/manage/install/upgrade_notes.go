package install

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/upgradenotes"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// AnnounceUpgrade prints the steps that this host needs if the bundle replaces the plugin. If one of them must come
// first, or may be missing, it returns the result of Confirm.
func (in Installation) AnnounceUpgrade(ctx context.Context, plugin *engine.Managed) error {
	config, err := in.bundleConfig()
	if err != nil {
		return nil //nolint:nilerr // The upgrade reports it, with advice.
	}
	installed := versionNumber(plugin.Config)
	if !upgradenotes.Concerns(installed, versionNumber(config)) {
		return nil
	}
	notes := in.readUpgradeNotes(ctx, plugin, installed)
	adapt := remedy.Installation{Plugin: in.Name}.Adapt
	for _, note := range notes.Later {
		in.Host.Warn(adapt(note))
	}
	for _, note := range notes.First {
		in.Host.Warn("before the upgrade: " + adapt(note))
	}
	if len(notes.First) == 0 || in.Confirm == nil || in.Host.Runner.DryRun {
		return nil
	}
	return in.Confirm(ctx)
}

// readUpgradeNotes returns the notes for this host. For steps that it cannot check, one refers to the changelog.
func (in Installation) readUpgradeNotes(ctx context.Context, plugin *engine.Managed, installed string) upgradenotes.Notes {
	facts, err := upgradenotes.Read(ctx, in.Host.Docker.Client, plugin)
	notes := facts.Notes()
	if err != nil {
		notes.First = append(notes.First, fmt.Sprintf("read the steps in %s, because weft cannot tell all that this host needs: %v", in.changelog(), err))
	}
	if unchecked := upgradenotes.UncheckedReleases(installed); len(unchecked) > 0 {
		notes.First = append(notes.First, fmt.Sprintf("read the upgrade steps under %s in %s, because weft checks only those from the last release",
			strings.Join(unchecked, ", "), in.changelog()))
	}
	return notes
}

// changelog returns the path of the bundle's changelog, or only its name if the bundle has none.
func (in Installation) changelog() string {
	const name = "CHANGELOG.md"
	if path := filepath.Join(in.Bundle, name); exists(path) {
		return path
	}
	return name
}
