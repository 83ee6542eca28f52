package install

import (
	"cmp"
	"context"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/datapath"
)

// Plugin is a plugin as docker plugin inspect prints it.
type Plugin struct {
	Name     string // Name includes the tag.
	Enabled  bool
	Settings struct{ Env []string }
	Config   struct {
		Description string
		Interface   struct{ Socket string }
		Mounts      []struct{ Name, Source string }
	}
}

// Plugins returns weft's plugins, enabled or not.
func Plugins(ctx context.Context, client docker.Client) ([]Plugin, error) {
	var all []Plugin
	if err := client.ListPlugins(ctx, &all); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(p Plugin) bool { return !p.isWeft() }), nil
}

func (p Plugin) isWeft() bool { return p.Config.Interface.Socket == "weft.sock" }

// HasName reports whether the plugin has a name, in which the tag latest may be left out.
func (p Plugin) HasName(name string) bool { return p.Name == withTag(name) }

// withTag adds the tag latest to a plugin's name that has none.
func withTag(name string) string {
	if !strings.Contains(path.Base(name), ":") {
		name += ":latest"
	}
	return name
}

// ShortName returns the plugin's name without the tag latest.
func (p Plugin) ShortName() string { return strings.TrimSuffix(p.Name, ":latest") }

// Instance returns the name of the instance that the plugin's settings select.
func (p Plugin) Instance() string {
	return cmp.Or(p.setting("INSTANCE"), strings.ToLower(p.setting("SCOPE")), datapath.DefaultInstance)
}

// ForSwarm reports whether the plugin has SCOPE=global.
func (p Plugin) ForSwarm() bool { return strings.EqualFold(p.setting("SCOPE"), "global") }

// UsesEtcd reports whether the plugin has the setting STORE.
func (p Plugin) UsesEtcd() bool { return p.setting("STORE") != "" }

// HasDockerSocket reports whether the plugin has been given Docker's socket.
func (p Plugin) HasDockerSocket() bool {
	for _, mount := range p.Config.Mounts {
		if mount.Name == "engine" {
			return mount.Source != "" && mount.Source != os.DevNull
		}
	}
	return false
}

func (p Plugin) setting(key string) string {
	for _, setting := range p.Settings.Env {
		if value, ok := strings.CutPrefix(setting, key+"="); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
