package doctor

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
)

// containerAdvice returns the remedy of a plugin's finding, with what only the engine knows about containers.
func (f Facts) containerAdvice(p Plugin, x health.Finding) string {
	name := f.container(x.ID)
	switch {
	case x.Code == health.WayOutMissing:
		if gateway := f.stoppedGateway(p, x.ID); gateway != "" {
			return "docker start " + gateway
		}
	case name == "":
	case x.Code == health.PortWithheld:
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

// instanceCommand matches the beginning of the commands in findings about containers that address a single plugin.
var instanceCommand = regexp.MustCompile(`\bweft (?:publish|unpublish|address (?:pin|release|rename)|policy set|network antispoof) `)

// forInstance adds --instance to such commands if the host has several plugins, because they fail without it.
func (f Facts) forInstance(p Plugin, advice string) string {
	if len(f.Plugins) < 2 {
		return advice
	}
	flag := "--instance " + cmp.Or(p.Instance, datapath.DefaultInstance) + " "
	return instanceCommand.ReplaceAllStringFunc(advice, func(command string) string { return command + flag })
}
