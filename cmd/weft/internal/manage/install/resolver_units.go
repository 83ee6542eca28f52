package install

import (
	"context"
	_ "embed" // for the units
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

const (
	pathUnit    = "weft-resolv.path"
	serviceUnit = "weft-resolv.service"
)

var (
	//go:embed units/weft-resolv.path
	pathUnitText string
	//go:embed units/weft-resolv.service
	serviceUnitText string
)

// ResolverUnits are the units of systemd that give weft's plugins a copy of /etc/resolv.conf whenever it changes.
// Without systemd, there are no steps.
//
// A change is lost if it comes between the copy and the service's end, or while the plugin starts. If the file is a
// link, systemd also stops watching a target that was missing for longer than the service's wait. weft doctor reports
// an outdated copy.
type ResolverUnits struct {
	Root   string // Root replaces "/" in tests.
	Ignore bool   // Ignore is for rootless Docker, which has a resolv.conf of its own.
}

// Install returns the steps that write the units and start them.
func (u ResolverUnits) Install(ctx context.Context) []steps.Step {
	if !u.applies() {
		return nil
	}
	list := append(u.write(pathUnit, pathUnitText), u.write(serviceUnit, serviceUnitText)...)
	if len(list) == 0 && unitIs(ctx, "enabled", pathUnit) && unitIs(ctx, "enabled", serviceUnit) && unitIs(ctx, "active", pathUnit) {
		return nil
	}
	sync := steps.Check(func(context.Context) error { return safefile.SyncFileSystem(u.dir()) }) // systemctl does not flush its links.
	return append(list, systemctlStep("enable", "--now", pathUnit, serviceUnit), sync)
}

// Uninstall returns the steps that stop the units and remove them.
func (u ResolverUnits) Uninstall() (list []steps.Step) {
	if !u.applies() {
		return nil
	}
	for _, unit := range []string{pathUnit, serviceUnit} {
		if file := filepath.Join(u.dir(), unit); exists(file) {
			list = append(list, systemctlStep("disable", "--now", unit), removeFileStep(file))
		}
	}
	if len(list) == 0 {
		return nil
	}
	return append(list, systemctlStep("daemon-reload"))
}

func (u ResolverUnits) applies() bool {
	return !u.Ignore && !isMasked(filepath.Join(u.dir(), pathUnit)) && runsSystemd(u.Root)
}

func (u ResolverUnits) dir() string { return filepath.Join("/", u.Root, "etc/systemd/system") }

// write returns the step that writes a unit's file, or none if it has that text.
func (u ResolverUnits) write(unit, text string) []steps.Step {
	return writeSteps(filepath.Join(u.dir(), unit), text)
}

// unitIs reports whether a unit is "enabled" or "active".
func unitIs(ctx context.Context, state, unit string) bool {
	_, err := steps.Program{Name: "systemctl"}.Output(ctx, "is-"+state, unit)
	return err == nil
}
