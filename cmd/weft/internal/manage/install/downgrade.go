package install

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"

	"golang.org/x/mod/semver"
)

// numberedDescription matches a plugin's description from 1.0.0 on. The commands of other releases read it.
var numberedDescription = regexp.MustCompile(`^weft (\d+\.\d+\.\d+[\w.+-]*):`)

// versionNumber returns the number in a plugin's config.json, or "". Docker has that file for a disabled plugin too.
// The plugin's program is no safe source: the plugin can rewrite it, so it must not run with this command's rights.
func versionNumber(config []byte) string {
	var parsed struct{ Description string }
	_ = json.Unmarshal(config, &parsed) // The check of the settings reports a damaged file.
	if m := numberedDescription.FindStringSubmatch(parsed.Description); m != nil {
		return m[1]
	}
	return ""
}

// refuseDowngrade compares the numbers in two config.json files. A build without a number is older than all others.
func (in Installation) refuseDowngrade(installedConfig, bundleConfig []byte) error {
	installed, bundled := versionNumber(installedConfig), versionNumber(bundleConfig)
	if semver.Compare("v"+installed, "v"+bundled) <= 0 {
		return nil
	}
	return fmt.Errorf("plugin %s: version %s is newer than this bundle (%s); use the command of %[2]s, or to go back, read docs/upgrade.md and type: %[4]s",
		in.Name, installed, cmp.Or(bundled, "no number"), in.upgradeLine())
}
