package main

import (
	"regexp"
	"runtime/debug"
	"strings"
)

// `go install …@COMMIT` passes no version to the linker, but records that of the module, which then has a checksum.
func init() {
	if info, ok := debug.ReadBuildInfo(); ok && version == "dev" && info.Main.Sum != "" {
		version = strings.TrimPrefix(info.Main.Version, "v")
		if m := regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(version); m != nil { // a commit without a tag
			commit = m[1]
		}
	}
}
