// Package release has weft's version number, and finds the commit that a program was built from.
package release

import (
	"cmp"
	"runtime/debug"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// Version is the number of this source. hack/version.sh reads this line, and the description in plugin.json repeats the
// number.
const Version = "1.5.0"

// UnknownCommit is the commit of a build that has no record of it, as after `go install …@v1.5.0`.
const UnknownCommit = "unknown"

// archiveCommit is replaced with the commit by `git archive`: see .gitattributes.
const archiveCommit = "$Format:%H$"

// hashLength is the length of a commit in Go's pseudo-versions, and in the Makefile.
const hashLength = 12

var pseudoVersion = lazyregexp.New(`\d{14}-([0-9a-f]{12})$`)

// Identify returns the version and the commit of this program. The linker's values win unless they are empty.
func Identify(linkedVersion, linkedCommit string) (version, commit string) {
	info, _ := debug.ReadBuildInfo()
	return cmp.Or(linkedVersion, Version), cmp.Or(linkedCommit, findCommit(archiveCommit, info))
}

// findCommit prefers the commit of an archive, which may be unpacked inside another repository. info may be nil.
func findCommit(archived string, info *debug.BuildInfo) string {
	if !strings.HasPrefix(archived, "$") {
		return archived[:hashLength]
	}
	if info == nil {
		return UnknownCommit
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if revision := settings["vcs.revision"]; len(revision) >= hashLength {
		if settings["vcs.modified"] == "true" {
			return revision[:hashLength] + "-dirty"
		}
		return revision[:hashLength]
	}
	if m := pseudoVersion().FindStringSubmatch(info.Main.Version); m != nil {
		return m[1]
	}
	return UnknownCommit
}
