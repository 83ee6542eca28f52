package daemon

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// settingsFile is the EnvironmentFile of weft.service.
const settingsFile = "/etc/default/weft"

// settingsRemedy says how to change the settings of this process.
func (s Settings) settingsRemedy() string {
	if s.managed {
		return "correct that with weft set KEY=VALUE"
	}
	return "for the service: edit " + settingsFile + ", then systemctl restart weft"
}

// shellAssignment matches a line that assigns a value. Its groups are the word export, the name and the value.
var shellAssignment = lazyregexp.New(`^\s*(export\s+)?(\w+)\s*=(.*)`)

// ignoredSettingLines returns a warning for each line of settingsFile that was meant as a setting, but that systemd has
// skipped. The service would otherwise run without SECRET, for example, and nobody would notice.
func (p Process) ignoredSettingLines() []string {
	if p.Env("INVOCATION_ID") == "" { // systemd sets INVOCATION_ID for a service.
		return nil
	}
	data, err := input.ReadBytes(filepath.Join(p.Root, settingsFile), input.MaxFileSize)
	if errors.Is(err, input.TooLargeError{Limit: input.MaxFileSize}) {
		return []string{err.Error()}
	}
	if err != nil {
		return nil // the file is optional
	}
	text, err := input.Text(data)
	if err != nil {
		return []string{fmt.Sprintf("%s: %v", settingsFile, err)}
	}
	names := settingNames()
	var warnings []string
	for i, line := range strings.Split(string(text), "\n") {
		match := shellAssignment().FindStringSubmatch(line)
		if match == nil {
			continue
		}
		export, typedName, value := match[1], match[2], strings.Trim(match[3], " \t\"'")
		name := strings.ToUpper(typedName)
		if !names[name] || value == "" || p.Env(name) != "" {
			continue
		}
		var cause string
		switch {
		case export != "":
			cause = "remove the word export"
		case typedName != name:
			cause = "write the name in capitals"
		case bytes.IndexByte(data, 0) >= 0:
			cause = "the file is in UTF-16; save it as UTF-8 without a byte order mark (BOM)"
		case bytes.Contains(data, []byte("\ufeff"+line)):
			cause = "it begins with a byte order mark (BOM); save the file as UTF-8 without one"
		default:
			continue // A later line or the unit has emptied the setting, or the process runs under another unit.
		}
		warnings = append(warnings, fmt.Sprintf("%s: systemd ignores line %d of %s: %s (%[1]s is not set)", name, i+1, settingsFile, cause))
	}
	return warnings
}

// settingNames returns the environment variables that are settings.
func settingNames() map[string]bool {
	names := map[string]bool{}
	recorder := Process{Env: func(name string) string {
		names[name] = true
		return ""
	}}
	NewSettings(recorder, pflag.NewFlagSet("serve", pflag.ContinueOnError))
	return names
}
