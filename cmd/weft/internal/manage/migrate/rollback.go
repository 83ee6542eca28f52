package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
)

// filesBefore returns the files that describe the project before the change.
func (p *Plan) filesBefore() []string {
	if p.overrideWasInUse() {
		return p.files.withOverride()
	}
	return p.files.base
}

// overrideWasInUse reports whether the project ran with the override, which may have lines of the user.
func (p *Plan) overrideWasInUse() bool {
	switch {
	case p.files.text == "":
		return false
	case p.options.Undo, len(p.moving) == 0:
		return true
	case p.resumed != nil && p.resumed.NewOverride:
		return false
	}
	before := p.networksBefore()
	return slices.ContainsFunc(sortedKeys(driversIn(p.files.text)), func(key string) bool {
		n := before[p.config.networkName(key)]
		return n.ID != "" && n.Driver == p.options.Driver
	})
}

// rollbackText returns the content of a file that fits the networks before the change.
func (p *Plan) rollbackText(f userFile) string {
	if p.marksAreAhead() {
		return composefile.Migrate.Revert(f.text)
	}
	return f.text
}

// marksAreAhead reports whether the files have weft's lines although none of their networks has moved: after a kill,
// or if they come from another host.
func (p *Plan) marksAreAhead() bool {
	if p.options.Undo {
		return false
	}
	before, marked := p.networksBefore(), p.markedKeys()
	moved := func(key string) bool { return before[p.config.networkName(key)].Driver == p.options.Driver }
	moves := func(key string) bool { return slices.Contains(p.moving, p.config.networkName(key)) }
	return slices.ContainsFunc(marked, moves) && !slices.ContainsFunc(marked, moved)
}

// markedKeys returns the keys of the networks that have their driver from a marked line.
func (p *Plan) markedKeys() (keys []string) {
	for _, f := range p.userFiles {
		reverted := driversIn(composefile.Migrate.Revert(f.text))
		for key, n := range driversIn(f.text) {
			if n != reverted[key] {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// noteIrreversible names the networks whose lines a rollback cannot take out, such as pasted ones.
func (p *Plan) noteIrreversible() {
	if p.options.Undo || !p.Recreates() {
		return
	}
	reversible := sortedKeys(p.added)
	if !p.overrideWasInUse() {
		reversible = append(reversible, sortedKeys(driversIn(p.files.text))...)
	}
	if p.marksAreAhead() {
		reversible = append(reversible, p.markedKeys()...)
	}
	moved := p.config.scope(p.options, p.rules).Moved(p.networksBefore(), p.networksAfter(p.added))
	for _, key := range sortedKeys(p.config.Networks) {
		if slices.Contains(moved, p.config.networkName(key)) && !slices.Contains(reversible, key) {
			p.notef("Warning: if the move fails, weft cannot move %s back by itself, and may leave the project stopped.", p.config.networkName(key))
		}
	}
}

// checkBeforeRestart returns an error if a rollback must not start the project.
func (p *Plan) checkBeforeRestart(ctx context.Context) error {
	if err := p.checkVolumes(ctx); err != nil {
		return err
	}
	networks, err := compare.ListNetworks(ctx, p.options.Docker)
	if err != nil {
		return err
	}
	if err := p.checkClosed(networks); err != nil {
		return err
	}
	return p.checkKeptAddresses(ctx)
}

// checkClosed returns an error if the networks after a rollback may be more open than the user has agreed to.
func (p *Plan) checkClosed(now compare.Networks) error {
	before := p.baseline.Networks
	for _, name := range p.moving {
		staysOnWeft := !p.options.Undo && before[name].BuiltIn() && now[name].Driver == p.options.Driver
		if staysOnWeft && !p.result.Closed {
			return fmt.Errorf("the project stays stopped, because %s is still on weft and may be open; "+
				"to go back, remove any lines that you have pasted, and type: %s", name, p.options.migrateCommand("--undo"))
		}
	}
	if opened := p.config.scope(p.options, p.rules).Openings(p.baseline, now); len(opened) > 0 {
		return fmt.Errorf("the project stays stopped, because %s", strings.Join(opened, "; "))
	}
	return nil
}
