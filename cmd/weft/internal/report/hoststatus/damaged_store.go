package hoststatus

import (
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/store"
)

var storeFile = lazyregexp.New(`/([\w-]+\.db): `)

// DamagedFile returns the name of the damaged file in the state directory that has made the plugin fail, or "".
func (d Host) DamagedFile() string {
	match := storeFile().FindStringSubmatch(d.Error)
	if match == nil || !strings.Contains(d.Error, store.ErrDamaged.Error()) {
		return ""
	}
	return match[1]
}

// BootFileDamaged reports whether the damaged file is the one with this boot's endpoints, of which a backup is outdated.
func (d Host) BootFileDamaged() bool { return strings.HasPrefix(d.DamagedFile(), "run-") }

// pluginFailed returns the finding for a plugin in the phase Failed.
func (d Host) pluginFailed() health.Finding {
	finding := health.PluginFailed.Of("", "%s", d.Error)
	if d.BootFileDamaged() {
		finding.Do = "move that file away and restore the networks; `weft doctor` prints the commands"
	} else if d.DamagedFile() != "" {
		finding.Do = "restore that file from a backup, or move it away and restore the networks; `weft doctor` prints the commands"
	}
	return finding
}
