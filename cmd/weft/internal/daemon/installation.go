package daemon

import (
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/remedy"
)

// installation returns what the process knows of how it is installed. Docker does not tell a managed plugin its name.
// So this assumes the names that weft install gives, and has a placeholder for a plugin with its own INSTANCE.
func (s Settings) installation() remedy.Installation {
	switch {
	case !s.managed:
		return remedy.Installation{Service: true}
	case s.instance == datapath.DefaultInstance:
		return remedy.Installation{}
	case s.instance == scopeGlobal:
		return remedy.Installation{Plugin: remedy.SwarmPlugin}
	}
	return remedy.Installation{Plugin: "NAME"}
}
