// Package iptablestest provides the iptables programs and the nft of Debian's releases. It is never imported outside tests.
package iptablestest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

const (
	// Installed stands for the programs of this machine.
	Installed = "installed"
	// Oldest is Debian 11. It has iptables 1.8.7, like Ubuntu 22.04.
	Oldest = "bullseye"
	// Stable is Debian 13. Unlike that of Debian 12, its nft loads weft's tables on newer kernels too.
	Stable = "trixie"
)

// Releases lists the arguments of [Programs].
var Releases = []string{Installed, Oldest, "bookworm", Stable, "sid"}

// Programs returns the directory with a release's nft, iptables-nft, ip6tables-legacy-save and so on. It leaves Oldest
// and Stable to make test-all, and the others to make nightly. It may download them, so call it before entering a
// network namespace.
func Programs(tb testing.TB, release string) (dir string) {
	tb.Helper()
	switch release {
	case Installed:
		return filepath.Dir(netnstest.Program(tb, "iptables-nft"))
	case Oldest, Stable:
		tiertest.OnlyAll(tb, "needs the iptables of Debian "+release)
	default:
		tiertest.OnlyNightly(tb, "needs the iptables of Debian "+release)
	}
	netnstest.NeedRoot(tb)
	root := filepath.Dir(output(tb, "go", "env", "GOMOD"))
	return output(tb, filepath.Join(root, "hack/iptables.sh"), release)
}

// output returns the line that a program prints.
func output(tb testing.TB, program string, args ...string) string {
	tb.Helper()
	var stderr strings.Builder
	c := exec.CommandContext(tb.Context(), program, args...)
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		tb.Fatalf("%s: %v\n%s", c, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
