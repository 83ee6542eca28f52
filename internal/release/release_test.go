package release

import (
	"runtime/debug"
	"testing"
)

func TestLinkerOverridesSourceVersion(t *testing.T) {
	if version, commit := Identify("", ""); version != Version || commit == "" {
		t.Errorf("without the linker's values: version %q, commit %q", version, commit)
	}
	if version, commit := Identify("next", "abc"); version != "next" || commit != "abc" {
		t.Errorf("with the linker's values: version %q, commit %q", version, commit)
	}
}

func TestCommitIsFoundForEachKindOfBuild(t *testing.T) {
	const noArchive, short = "$Format", "0123456789ab"
	module := func(version string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: version}}
	}
	clone := func(modified string) *debug.BuildInfo {
		return &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: short + "cdef"}, {Key: "vcs.modified", Value: modified}}}
	}
	for _, c := range []struct {
		name, archived string
		info           *debug.BuildInfo
		want           string
	}{
		{"clone", noArchive, clone("false"), short},
		{"edited clone", noArchive, clone("true"), short + "-dirty"},
		{"archive inside another repository", "fedcba9876543210", clone("true"), "fedcba987654"},
		{"go install before the first tag", noArchive, module("v0.0.0-20260102030405-" + short), short},
		{"go install after a tag", noArchive, module("v1.0.1-0.20260102030405-" + short), short},
		{"go install of a tag", noArchive, module("v1.0.0"), UnknownCommit},
		{"copied files", noArchive, module("(devel)"), UnknownCommit},
		{"no build information", noArchive, nil, UnknownCommit},
	} {
		if got := findCommit(c.archived, c.info); got != c.want {
			t.Errorf("%s: commit %q, want %q", c.name, got, c.want)
		}
	}
}
