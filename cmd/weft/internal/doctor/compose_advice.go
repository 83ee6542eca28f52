package doctor

import (
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// adviseInYAML rewrites the remedies of findings whose subject is a network of Compose, or a container on one.
func (f Facts) adviseInYAML(list []health.Finding) {
	versions := f.Engine.ComposeVersions()
	for i, x := range list {
		_, network, _ := strings.Cut(" "+x.Subject, " network ")
		list[i].Do = compose.NetworkAdvice(x.Do, versions[network])
	}
}
