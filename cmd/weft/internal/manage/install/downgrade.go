package install

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/release"
)

// numberedDescription matches a plugin's description that has a version number. The commands of other releases read it.
var numberedDescription = lazyregexp.New(`^weft (\d+\.\d+\.\d+[\w.+-]*):`)

// versionNumber returns the number in a plugin's config.json, or "". Docker has that file for a disabled plugin too.
// The plugin's program is no safe source: the plugin can rewrite it, so it must not run with this command's rights.
func versionNumber(config []byte) string {
	var parsed struct{ Description string }
	_ = json.Unmarshal(config, &parsed) // The check of the settings reports a damaged file.
	return describedNumber(parsed.Description)
}

func describedNumber(description string) string {
	if m := numberedDescription().FindStringSubmatch(description); m != nil {
		return m[1]
	}
	return ""
}

// isNewer compares two numbers. A build without a number is older than all others.
func isNewer(number, other string) bool { return semver.Compare("v"+number, "v"+other) > 0 }

// NewerPlugin returns the name of a plugin with a higher number than a program's version, or "". A version that is only
// a name counts as the number of the source, as it does in that program's bundle.
func NewerPlugin(plugins []Plugin, version string) string {
	number := describedNumber("weft " + strings.TrimPrefix(version, "v") + ":")
	number = cmp.Or(number, release.Version)
	for _, p := range plugins {
		if isNewer(describedNumber(p.Config.Description), number) {
			return p.ShortName()
		}
	}
	return ""
}

// refuseDowngrade compares the numbers in two config.json files.
func (in Installation) refuseDowngrade(installedConfig, bundleConfig []byte) error {
	installed, bundled := versionNumber(installedConfig), versionNumber(bundleConfig)
	if !isNewer(installed, bundled) {
		return nil
	}
	return fmt.Errorf("plugin %s: version %s is newer than this bundle (%s); use the command of %[2]s, or to go back, restore a backup: docs/upgrade.md",
		in.Name, installed, cmp.Or(bundled, "no number"))
}
