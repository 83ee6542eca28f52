package install

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

func writeFiles(t *testing.T, dir, content string, names ...string) string {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must(t, os.WriteFile(path, []byte(content), 0o600))
	}
	return dir
}

func wantContent(t *testing.T, dir, want string, names ...string) {
	t.Helper()
	for _, name := range names {
		if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s has %q (%v), want %q", name, got, err, want)
		}
	}
}

func installManual(t *testing.T, m Manual, bundle string) (changed bool) {
	t.Helper()
	list, err := m.Install(t.Context(), bundle)
	must(t, err)
	must(t, steps.Runner{Out: io.Discard}.Run(t.Context(), list...))
	return len(list) > 0
}

func TestManualStaysInPrefixOfCommand(t *testing.T) {
	for command, want := range map[string]string{
		"/missing/bin/weft":   "/missing/share/doc/weft",
		"/missing/tools/weft": "/missing/tools/weft-manual",
	} {
		if got := ManualOf(command).Dir; got != want {
			t.Errorf("the manual of %s is in %s, want %s", command, got, want)
		}
	}
}

func TestManualIsUpgradedAndRemovedWithoutFilesOfUser(t *testing.T) {
	m := ManualOf(filepath.Join(t.TempDir(), "bin/weft"))
	installManual(t, m, writeFiles(t, t.TempDir(), "old", "docs/install.md", "docs/design/old.md", "examples/vpn.yaml"))
	usersFiles := []string{"examples/vpn.yaml", "examples/wg0.conf"}
	writeFiles(t, m.Dir, "mine", usersFiles...)

	bundle := writeFiles(t, t.TempDir(), "new", "docs/install.md", "examples/vpn.yaml")
	installManual(t, m, bundle)
	wantContent(t, m.Dir, "new", "docs/install.md")
	if installManual(t, m, bundle) {
		t.Error("the same manual is installed again")
	}
	writeFiles(t, m.Dir, "", "docs/install.md") // as after a power cut
	installManual(t, m, bundle)
	wantContent(t, m.Dir, "new", "docs/install.md")

	must(t, steps.Runner{Out: io.Discard}.Run(t.Context(), m.Uninstall(t.Context())...))
	wantContent(t, m.Dir, "mine", usersFiles...)
	if left, _ := os.ReadDir(m.Dir); len(left) != 1 {
		t.Errorf("the uninstall left %v, want only examples", left)
	}
}

// The real manual is packed, unpacked and installed. The tests in docs check the links' anchors.
func TestInstalledManualHasNoDeadLinks(t *testing.T) {
	dir := writeFiles(t, t.TempDir(), "plugin", "config.json", "rootfs/weft")
	const packAndUnpack = `../../../../../hack/bundle.sh "$0" "$0/bundle.tar.gz" && tar -xzf "$0/bundle.tar.gz" -C "$0"`
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", packAndUnpack, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	m := ManualOf(filepath.Join(dir, "bin/weft"))
	if !installManual(t, m, filepath.Join(dir, "weft-plugin")) {
		t.Fatal("the bundle has no manual")
	}
	link := regexp.MustCompile(`\]\(([^)#\s]+)`)
	for _, page := range m.readManifest() {
		if filepath.Ext(page.name) != ".md" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(m.Dir, page.name))
		must(t, err)
		for _, match := range link.FindAllStringSubmatch(string(text), -1) {
			target := match[1]
			if !strings.Contains(target, "://") && !exists(filepath.Join(m.Dir, filepath.Dir(page.name), target)) {
				t.Errorf("%s links to %s, which is not installed; see hack/manual.sh", page.name, target)
			}
		}
	}
}

func TestDamagedManifestRemovesNothingOutsideManual(t *testing.T) {
	dir := writeFiles(t, t.TempDir(), "mine", "other")
	m := ManualOf(filepath.Join(dir, "weft"))
	content := []byte("mine")
	list := manifestOf(map[string][]byte{"../other": content, "link/other": content, dir + "/other": content, "": nil})
	writeFiles(t, m.Dir, string(list.format()), manifestName)
	must(t, os.Symlink(dir, filepath.Join(m.Dir, "link")))
	must(t, m.remove())
	wantContent(t, m.Dir, "mine", "link/other")
}
