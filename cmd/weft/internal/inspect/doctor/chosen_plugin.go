package doctor

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/remedy"
)

var (
	// takesInstance matches the commands that refuse to choose between several plugins.
	takesInstance = regexp.MustCompile(`^weft (?:logs|secret|policy set|address release|cluster (?:forget|new-id))\b`)
	// takesPlugin matches the commands that choose the plugin named weft among several.
	takesPlugin = regexp.MustCompile(`^weft (?:set|cluster join)\b`)

	// forService replaces the commands that work only for a managed plugin.
	forService = strings.NewReplacer(
		"docker plugin enable weft", "systemctl start weft",
		"weft set --restart", "systemctl restart weft",
		"weft cluster join TOKEN", "add the token's line to /etc/default/weft, then systemctl restart weft")
)

// isService reports whether the plugin runs as a service of the host, and not as one of Docker's managed plugins.
func (f Facts) isService(p Plugin) bool {
	_, managed := DriverOf(p, f.Drivers)
	return !managed && p.Settings["socket"] != ""
}

// adviceFor makes the commands of a remedy act on one plugin. The plugin that words a remedy knows of no other.
func (f Facts) adviceFor(p Plugin, advice string) string {
	if f.isService(p) {
		advice = forService.Replace(advice)
	}
	if len(f.Plugins) == 1 {
		return advice
	}
	for _, span := range slices.Backward(remedy.CommandSpans(advice)) {
		advice = advice[:span.End] + f.pluginFlag(p, advice[span.Start:span.End]) + advice[span.End:]
	}
	return advice
}

// pluginFlag returns what a command lacks to choose a plugin among several, or "".
func (f Facts) pluginFlag(p Plugin, command string) string {
	switch {
	case strings.Contains(command, " --instance "), strings.Contains(command, " --plugin "):
		return ""
	case takesInstance.MatchString(command):
		return " --instance " + cmp.Or(p.Instance, datapath.DefaultInstance)
	case takesPlugin.MatchString(command) && f.pluginName(p) != "weft":
		return " --plugin " + f.pluginName(p)
	}
	return ""
}
