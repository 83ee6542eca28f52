//go:build e2e

package e2e

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// commandOutput runs a command on the real machine.
func commandOutput(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := harness.Output(exec.Command(name, args...))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(out)
}

// newTree makes a root file system of one of the kinds in testdata/tree.sh.
func newTree(t *testing.T, kind string) string {
	t.Helper()
	dir := t.TempDir()
	commandOutput(t, "testdata/tree.sh", kind, dir)
	return dir
}

// importTree gives the engine a stand-in for an official image, because no registry is in reach.
func (h installHost) importTree(t *testing.T, kind, name string) {
	t.Helper()
	file := filepath.Join(h.Dir, kind+".tar")
	commandOutput(t, "tar", "-cf", file, "-C", newTree(t, kind), ".")
	// Docker 29 compresses the tree, which can take longer than the time limit of Must.
	if out, err := h.AsUser("docker", "import", file, name); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// printsInTree runs shell commands in a tree of the kind host. They must succeed, and print the text and no password.
func (h installHost) printsInTree(t *testing.T, tree, commands, want string) {
	t.Helper()
	env := []string{"env"}
	for _, name := range []string{"GOROOT", "GOCACHE", "GOMODCACHE"} {
		env = append(env, name+"="+commandOutput(t, "go", "env", name))
	}
	out, err := h.AsUser(slices.Concat(env, []string{"unshare", "--mount", "testdata/in-tree.sh", tree, h.Dir, commands})...)
	if err != nil || !strings.Contains(out, want) || strings.Contains(out, "hunter2") {
		t.Fatalf("%s: %v, want %q and no password:\n%s", commands, err, want, out)
	}
}

func TestMakeWorksWithoutAptAndWithReadOnlyUsr(t *testing.T) {
	t.Parallel()
	h := newInstallHost(t, nil)
	h.importTree(t, "busybox", "busybox")
	if harness.Nightly(t.Name() + ": a whole Debian as the base image") {
		h.Must(t, "import", harness.WrapInGzip(t, commandOutput(t, "../hack/base-image.sh")), "debian:bookworm-slim")
	} else {
		h.importTree(t, "apt", "debian:bookworm-slim")
	}
	tree := newTree(t, "host")
	h.printsInTree(t, tree, "! make test", "lacks these programs: conntrack curl")
	h.printsInTree(t, tree, "! DOCKER_HOST=unix:///tmp/missing.sock make bundle", "the build needs Docker")
	h.printsInTree(t, tree, "make bundle; tar -xzf build/weft-plugin-*.tar.gz; weft-plugin/weft install --dry-run", "+ docker plugin create")
	h.printsInTree(t, tree, "grep ^Source: weft-plugin/NOTICES.txt", "Source: glibc ")

	h.printsInTree(t, tree, "! weft-plugin/weft install --bin-dir /usr/bin", "read-only file system")
	h.printsInTree(t, tree, "make install ARGS='--docker-socket SECRET=hunter2-hunter2-hunter2'",
		"/usr/local/bin is read-only, so the command stays at /src/build/plugin/rootfs/weft.")

	if !harness.Nightly(t.Name() + ": make run over an installed plugin") {
		return
	}
	before := h.Settings(t)
	h.printsInTree(t, tree, "make run VERSION=next", "\nhello from weft-web")
	h.printsInTree(t, tree, "build/weft status --json", `"next"`)
	if after := h.Settings(t); after != before {
		t.Errorf("make run changed the settings from %s to %s", before, after)
	}
}

func TestDockerfileBuildsWorkingPlugin(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "compiling weft in a container")
	h := newInstallHost(t, nil)
	h.Must(t, "import", harness.WrapInGzip(t, commandOutput(t, "../hack/base-image.sh")), "debian:bookworm-slim")
	h.importTree(t, "golang", commandOutput(t, "grep", "-o", "golang:[^ ]*", "../Dockerfile"))
	bundle := t.TempDir()
	// Debian 12's client has BuildKit built in. Later ones need buildx.
	out, err := h.AsUser("env", "DOCKER_BUILDKIT=1", "/usr/bin/docker", "build", "-o", filepath.Join(bundle, "rootfs"), "..")
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, line := range []string{"^--- std/LICENSE$", "^=== go.etcd.io/bbolt v", "^Source: glibc "} {
		commandOutput(t, "grep", line, filepath.Join(bundle, "rootfs/NOTICES.txt"))
	}
	commandOutput(t, "cp", "../plugin.json", filepath.Join(bundle, "config.json"))
	out, err = h.AsUser(filepath.Join(bundle, "rootfs/weft"), "install", "--bin-dir", h.Home())
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	h.Must(t, "network", "create", "-d", "weft:latest", "--ipam-driver", "weft:latest", "net1")
	h.Run(t, "web", "--network", "net1")
}

// The test boots an emulated machine of its own, because that of make vm has loaded the modules.
func TestInstallNamesMissingNftablesModules(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "an engine in the emulator")
	harness.NeedPlugin(t)
	weft := filepath.Join(harness.Suite.Bundle, "weft")
	t.Log(commandOutput(t, "env", "VM_CPUS=1", "../hack/vm.sh", ".", "testdata/block-modules.sh", weft))
}
