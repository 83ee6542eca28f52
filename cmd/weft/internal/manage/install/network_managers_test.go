package install

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netmanager"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// dhcpcdExclusions returns the exclusions for a running dhcpcd below root. Its reload runs another program.
func dhcpcdExclusions(t *testing.T, root, reload string) Exclusions {
	t.Helper()
	managers, err := netmanager.ReadHost(root).Managers()
	if err != nil {
		t.Fatal(err)
	}
	managers[0].Running = true
	managers[0].Reload = []string{reload}
	return Exclusions{Managers: managers, Warn: func(line string) { t.Error(line) }}
}

func TestExclusionKeepsSymlinkAndModeAndIsUndone(t *testing.T) {
	const original = "interface eth0\r\nnoipv6"
	root := t.TempDir()
	file := filepath.Join(root, "kept")
	err := errors.Join(os.WriteFile(file, []byte(original), 0o600), os.Mkdir(root+"/etc", 0o755), os.Symlink(file, root+"/etc/dhcpcd.conf"))
	if err != nil {
		t.Fatal(err)
	}
	check := func(when string, wantOriginal bool) {
		t.Helper()
		text, _ := os.ReadFile(file)
		info, err := os.Stat(file)
		if err != nil || info.Mode() != 0o600 || (string(text) == original) != wantOriginal {
			t.Fatalf("%s: %q, %v, %v", when, text, info, err)
		}
	}
	runner := steps.Runner{Out: io.Discard}
	failing := steps.Check(func(context.Context) error { return io.EOF })
	if err := runner.Run(t.Context(), append(dhcpcdExclusions(t, root, "true").Install(), failing)...); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	check("after a failed installation", true)

	if err := runner.Run(t.Context(), dhcpcdExclusions(t, root, "true").Install()...); err != nil {
		t.Fatal(err)
	}
	check("after the installation", false)
	if again := dhcpcdExclusions(t, root, "true").Install(); len(again) > 0 {
		t.Errorf("a repeated installation has steps: %v", again)
	}

	if err := runner.Run(t.Context(), dhcpcdExclusions(t, root, "true").Uninstall()...); err != nil {
		t.Fatal(err)
	}
	check("after uninstalling", true)
}

func TestUnwritableConfigurationOnlyWarns(t *testing.T) {
	x := dhcpcdExclusions(t, filepath.Join(t.TempDir(), "missing"), "false")
	var warnings []string
	x.Warn = func(line string) { warnings = append(warnings, line) }
	err := steps.Runner{Out: io.Discard}.Run(t.Context(), x.Install()...)
	if err != nil || len(warnings) != 1 || !strings.HasPrefix(warnings[0], "dhcpcd may still configure") {
		t.Errorf("error %v, warnings %q", err, warnings)
	}
}

// rootWithExclusion returns a root directory whose dhcpcd.conf has the exclusion.
func rootWithExclusion(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	err := steps.Runner{Out: io.Discard}.Run(t.Context(), dhcpcdExclusions(t, root, "true").Install()...)
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func TestInstallReloadsAfterKilledFirstInstall(t *testing.T) {
	x := dhcpcdExclusions(t, rootWithExclusion(t), "true")
	x.FirstPlugin = true
	if list := x.Install(); len(list) != 1 || list[0].Line != "true" {
		t.Errorf("steps %v, want only the reload", list)
	}
}

func TestExclusionStaysForLinksOfAnotherInstance(t *testing.T) {
	x := dhcpcdExclusions(t, rootWithExclusion(t), "true")
	x.Links = []netmanager.Link{{Name: "wfv0123456789ab", Kind: "veth"}}
	var warning string
	x.Warn = func(line string) { warning = line }
	if list := x.Uninstall(); len(list) > 0 || !strings.Contains(warning, x.Links[0].Name) {
		t.Errorf("steps %v, warning %q", list, warning)
	}
}

func TestUplinkIsNeverExcluded(t *testing.T) {
	for manager, card := range map[string]string{"dhcpcd": "wfb-uplink0", "ConnMan": "wfd0"} {
		x := dhcpcdExclusions(t, t.TempDir(), "true")
		for i, m := range x.Managers {
			x.Managers[i].Running = m.Name == manager
		}
		x.Uplinks = []string{card}
		var warning string
		x.Warn = func(line string) { warning = line }
		if list := x.Install(); len(list) > 0 || !strings.Contains(warning, card) {
			t.Errorf("%s: steps %v, warning %q", manager, list, warning)
		}
	}
}

func TestDanglingSymlinkIsNotReplaced(t *testing.T) {
	root := t.TempDir()
	file := root + "/etc/dhcpcd.conf"
	if err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.Symlink(root+"/unmounted/dhcpcd.conf", file)); err != nil {
		t.Fatal(err)
	}
	x := dhcpcdExclusions(t, root, "true")
	var warning string
	x.Warn = func(line string) { warning = line }
	err := steps.Runner{Out: io.Discard}.Run(t.Context(), x.Install()...)
	if err != nil || warning == "" || !isSymlink(file) {
		t.Errorf("error %v, warning %q, still a link: %t", err, warning, isSymlink(file))
	}
}
