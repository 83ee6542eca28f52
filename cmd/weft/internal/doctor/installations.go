package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/remedy"
)

// run runs a check, and adapts the commands of each finding to the plugin that it is about. So checks write them for
// the host's only plugin with the name weft.
func (f Facts) run(check func(Facts) []health.Finding) []health.Finding {
	list := check(f)
	if len(list) == 0 {
		return nil
	}
	installations := f.installationsOf(list, check)
	for i, x := range list {
		if name, named := strings.CutPrefix(x.Subject, "plugin "); named { // That plugin need not run.
			installations[i] = remedy.Installation{Plugin: name}
		}
		list[i] = x.For(installations[i])
	}
	return list
}

// installationsOf returns the installation for each finding of a check. Among several plugins, a finding belongs to the
// one with which the check also reports it if the others are left out. A finding about the whole host belongs to the
// first one.
func (f Facts) installationsOf(list []health.Finding, check func(Facts) []health.Finding) []remedy.Installation {
	if len(f.Plugins) == 0 {
		return make([]remedy.Installation, len(list))
	}
	installations := slices.Repeat([]remedy.Installation{f.Plugins[0].Installation}, len(list))
	if len(f.Plugins) == 1 {
		return installations
	}
	assigned := make([]bool, len(list))
	for _, p := range f.Plugins {
		alone := f
		alone.Plugins = []Plugin{p}
		for _, own := range check(alone) {
			for i, x := range list {
				if !assigned[i] && x.Code == own.Code && x.Subject == own.Subject && x.Detail == own.Detail {
					installations[i], assigned[i] = p.Installation, true
					break
				}
			}
		}
	}
	return installations
}
