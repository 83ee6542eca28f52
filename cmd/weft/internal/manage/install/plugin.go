package install

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
)

// Plugin is a plugin as docker plugin inspect prints it.
type Plugin struct {
	Name     string // Name includes the tag.
	Enabled  bool
	Settings struct{ Env []string }
	Config   struct{ Interface struct{ Socket string } }
}

// Plugins returns weft's plugins in the engine behind a socket, enabled or not.
func Plugins(ctx context.Context, socket string) ([]Plugin, error) {
	all, err := engine.ListPlugins[Plugin](ctx, socket)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(p Plugin) bool { return !p.isWeft() }), nil
}

func (p Plugin) isWeft() bool { return p.Config.Interface.Socket == "weft.sock" }

// HasName reports whether the plugin has a name, in which the tag latest may be left out.
func (p Plugin) HasName(name string) bool {
	if !strings.Contains(path.Base(name), ":") {
		name += ":latest"
	}
	return p.Name == name
}

// ShortName returns the plugin's name without the tag latest.
func (p Plugin) ShortName() string { return strings.TrimSuffix(p.Name, ":latest") }

// Instance returns the name of the instance that the plugin's settings select.
func (p Plugin) Instance() string {
	return cmp.Or(p.setting("INSTANCE"), strings.ToLower(p.setting("SCOPE")), datapath.DefaultInstance)
}

// ForSwarm reports whether the plugin has SCOPE=global.
func (p Plugin) ForSwarm() bool { return strings.EqualFold(p.setting("SCOPE"), "global") }

func (p Plugin) setting(key string) string {
	for _, setting := range p.Settings.Env {
		if value, ok := strings.CutPrefix(setting, key+"="); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
