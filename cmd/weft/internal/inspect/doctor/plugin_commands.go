package doctor

import "github.com/weftnet/weft/cmd/weft/internal/manage/steps"

// reinstallCommand returns the weft install that adapts the host and keeps its plugin. ok is false if weft runs only as
// a service, to which that command would add a plugin.
func (f Facts) reinstallCommand() (command string, ok bool) {
	for _, p := range f.Plugins {
		if _, managed := DriverOf(p, f.Drivers); !managed {
			continue
		}
		if name := f.pluginName(p); name != "weft" {
			return steps.Line("weft install", "--plugin", name), true
		}
		return "weft install", true
	}
	return "weft install", len(f.Plugins) == 0
}

// socketFlag returns the flag, after a space, with which a command reaches a plugin. It is empty if there is no other.
func (f Facts) socketFlag(p Plugin) string {
	if len(f.Plugins) < 2 {
		return ""
	}
	return steps.Line(" --socket", p.Socket)
}
