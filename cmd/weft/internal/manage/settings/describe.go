package settings

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// Described returns the lines of [Values.Shown], each below a comment with the setting's meaning and default. The
// comments come from the installed plugin, which may be of another release than this command.
func (v Values) Described(plugin *engine.Managed) (lines []string, err error) {
	var config struct {
		Env, Mounts []struct{ Name, Description string }
	}
	if err := json.Unmarshal(plugin.Config, &config); err != nil {
		return nil, fmt.Errorf("plugin %s: its configuration: %w", plugin.Name, err)
	}
	descriptions := map[string]string{}
	for _, env := range config.Env {
		descriptions[env.Name] = env.Description
	}
	for _, mount := range config.Mounts {
		descriptions[mount.Name+".source"] = mount.Description
	}
	for _, line := range v.Shown() {
		name, _, _ := strings.Cut(line, "=")
		lines = append(lines, "# "+descriptions[name], line)
	}
	return lines, nil
}
