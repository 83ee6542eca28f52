package doctor

import (
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// adviseForCompose rewrites the remedies of findings whose subject is a network of Compose, or a container on one.
func (f Facts) adviseForCompose(list []health.Finding) {
	for i, x := range list {
		_, network, _ := strings.Cut(" "+x.Subject, " network ")
		advice := netchange.Rewritten(f.networkNamed(network), x.Do)
		list[i].Do = project.CompleteCommands(advice, func() *engine.Engine { return f.Engine })
	}
}

// networkNamed returns Docker's network with a name, or the zero value.
func (f Facts) networkNamed(name string) engine.Network {
	for _, n := range f.Engine.Networks {
		if n.Name == name {
			return n
		}
	}
	return engine.Network{}
}
