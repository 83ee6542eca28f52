// Package settings checks and changes the settings of a managed plugin. Docker's record is their only copy. Changes go
// through the engine's API, so that no secret appears in the arguments of a child process.
//
// Entry points: [Parse], [Host.Check], [Host.Apply] and [Host.WatchRestart].
package settings

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// EngineSource is the setting that gives the plugin Docker's socket.
const EngineSource = "engine.source"

// Values are settings by name.
type Values map[string]string

// Names returns the sorted names.
func (v Values) Names() []string { return slices.Sorted(maps.Keys(v)) }

// Args returns each setting as KEY=VALUE, including secrets.
func (v Values) Args() (args []string) {
	for _, name := range v.Names() {
		args = append(args, name+"="+v[name])
	}
	return args
}

// Shown returns each setting as KEY=VALUE, with secrets hidden.
func (v Values) Shown() (args []string) {
	for _, name := range v.Names() {
		args = append(args, steps.Masked(name+"="+withoutCredentials(name, v[name])))
	}
	return args
}

// isFreeText reports whether a setting is a password, token, user or path, in which any character may occur.
func isFreeText(name string) bool {
	return name == "SECRET" || name == "JOIN" || name == EngineSource || strings.HasPrefix(name, "STORE_")
}

// withoutCredentials hides the password of a URL, and the key of a token in the wrong setting.
func withoutCredentials(name, value string) string {
	at := strings.LastIndex(value, "@")
	if at < 0 || isFreeText(name) {
		return value
	}
	return "***" + value[at:]
}

// Read returns all settings that a plugin has, and their defaults.
func Read(plugin *engine.Managed) (current, defaults Values, err error) {
	var config struct {
		Interface struct{ Socket string }
		Env       []struct{ Name, Value string }
		Mounts    []struct{ Name, Source string }
	}
	if err := json.Unmarshal(plugin.Config, &config); err != nil {
		return nil, nil, fmt.Errorf("plugin %s: its configuration: %w", plugin.Name, err)
	}
	if config.Interface.Socket != "weft.sock" {
		return nil, nil, fmt.Errorf("plugin %s: not weft; choose another one with --plugin", plugin.Name)
	}
	defaults = Values{}
	for _, env := range config.Env {
		defaults[env.Name] = env.Value
	}
	current = maps.Clone(defaults)
	for _, env := range plugin.Settings.Env {
		name, value, _ := strings.Cut(env, "=")
		if _, known := defaults[name]; known { // Docker keeps the settings of a later version after a downgrade.
			current[name] = value
		}
	}
	for _, mount := range config.Mounts {
		if mount.Name == "engine" {
			current[EngineSource] = mount.Source
			defaults[EngineSource] = os.DevNull
		}
	}
	return current, defaults, nil
}
