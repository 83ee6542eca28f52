package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/engine"
)

// containerAdvice returns the remedy of a plugin's finding, with what only the engine knows about containers.
func (f Facts) containerAdvice(x health.Finding) string {
	name := f.container(x.ID)
	switch {
	case x.Code == health.EgressGatewayMissing:
		return f.missingGatewayAdvice(x)
	case name == "":
	case x.Code == health.PortBlocked:
		return strings.ReplaceAll(x.Do, " CONTAINER ", " "+name+" ")
	case x.Code == health.SenderRefused && f.isEgressGateway(name):
		return hoststatus.KeepAntispoofing
	case x.Code == health.GroupMissing:
		return f.missingGroupAdvice(name, x.Do)
	}
	return x.Do
}

// missingGroupAdvice adds the command that creates a container of Compose again.
func (f Facts) missingGroupAdvice(name, advice string) string {
	isAffected := func(c engine.Container) bool { return c.Name == name }
	p, found := f.projectOf(f.Engine.Containers[slices.IndexFunc(f.Engine.Containers, isAffected)])
	if !found {
		return advice
	}
	return advice + "; once its Compose file has that option, " + f.recreateAdvice(p, isAffected)
}
