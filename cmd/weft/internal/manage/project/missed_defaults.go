package project

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
)

// missedDefaultsWarning names the networks that an earlier move has left more open than a new bridge of Docker.
func (p *Plan) missedDefaultsWarning() (lines []string) {
	if p.options.Undo {
		return nil
	}
	for _, key := range sortedKeys(p.config.Networks) {
		n := p.predictNetwork(key, network{})
		if n.Driver != p.options.Driver || n.Mode() != "bridge" || !p.movedEarlier(key) {
			continue
		}
		if missed := n.MissedDefaults(p.options.Engine); len(missed) > 0 {
			lines = append(lines, fmt.Sprintf("Warning: %s is more open than Docker's bridges: it lacks their default %s.", n.Name, strings.Join(missed, ", ")))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	later := *p
	if p.options.InPlace && len(p.options.Files) > 0 { // One of them may be the override, which this run removes.
		later.options.Files = p.files.base
	}
	return append(lines, "    To apply Docker's defaults, type: "+later.redoCommand())
}

// movedEarlier reports whether a network has its driver from lines that --undo removes.
func (p *Plan) movedEarlier(key string) bool {
	marksDriver := func(f userFile) bool {
		return driversIn(f.text)[key] != driversIn(composefile.Migrate.Revert(f.text))[key]
	}
	return driversIn(p.files.text)[key].Driver != "" || slices.ContainsFunc(p.userFiles, marksDriver)
}
