package netnstest

import (
	_ "embed"
	"errors"
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

// vm is the list of the tests that `make vm` runs. The file's header describes its format.
//
//go:embed vm.txt
var vm string

// Lacks ends a test that needs a missing kernel feature. what names the feature, and err shows that it is missing.
// Lacks skips only tests that `make vm` runs. A test that is not listed in vm.txt fails, because it would run nowhere.
// With REQUIRE_KERNEL=1 in the environment, listed tests fail too.
//
// If WEFT_SKIP_LIST names a file, the skipped test is appended to it. `make test` prints that list at its end.
func Lacks(tb testing.TB, what string, err error) {
	tb.Helper()
	info, _ := debug.ReadBuildInfo() // Without build info, no package is found and the test fails.
	defer listIfSkipped(tb, what)
	lacks(tb, binaryPackage(info), what, err)
}

// listIfSkipped appends a skipped test and what it needs to the file that WEFT_SKIP_LIST names, if any. Several test
// binaries may do so at once.
func listIfSkipped(tb testing.TB, what string) {
	tb.Helper()
	path := os.Getenv("WEFT_SKIP_LIST")
	if path == "" || !tb.Skipped() {
		return
	}
	info, _ := debug.ReadBuildInfo()
	line := binaryPackage(info) + " " + tb.Name() + " needs " + what
	list, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		tb.Errorf("WEFT_SKIP_LIST: %v", err)
		return
	}
	_, err = list.WriteString(line + "\n")
	if err := errors.Join(err, list.Close()); err != nil {
		tb.Errorf("WEFT_SKIP_LIST: %v", err)
	}
}

func lacks(tb testing.TB, pkg, what string, err error) {
	tb.Helper()
	switch {
	case os.Getenv("REQUIRE_KERNEL") == "1":
		tb.Fatalf("needs a kernel with %s, and this one was to have all: %v", what, err)
	case !listed(pkg, tb.Name()):
		tb.Fatalf("needs a kernel with %s: %v. No run has it: add %q to internal/testutil/netnstest/vm.txt, for make vm", what, err, pkg+" "+tb.Name())
	default:
		tb.Skipf("needs a kernel with %s (make vm has one): %v", what, err)
	}
}

// binaryPackage returns the package of a test binary, relative to the repository's root.
func binaryPackage(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	pkg := strings.TrimSuffix(info.Path, ".test")
	return strings.TrimPrefix(strings.TrimPrefix(pkg, info.Main.Path), "/")
}

// listed reports whether `make vm` runs a test, that is, whether vm.txt has the test or one of its parents.
func listed(pkg, test string) bool {
	for _, e := range entries() {
		if e.pkg == pkg && (e.test == test || strings.HasPrefix(test, e.test+"/")) {
			return true
		}
	}
	return false
}

// entry is a line of vm.txt.
type entry struct {
	pkg, test string
	nightly   bool
}

func entries() (all []entry) {
	for l := range strings.Lines(vm) {
		f := strings.Fields(l)
		if len(f) < 2 || strings.HasPrefix(l, "#") {
			continue
		}
		all = append(all, entry{f[0], f[1], len(f) == 3 && f[2] == "nightly"})
	}
	return all
}
