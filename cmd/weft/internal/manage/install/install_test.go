package install

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// weftProgram writes a program of weft's module, and returns its path.
func weftProgram(t *testing.T, version string) string {
	t.Helper()
	content, err := os.ReadFile("/proc/self/exe")
	must(t, err)
	path := filepath.Join(t.TempDir(), "weft")
	must(t, writeProgram(path, append(content, version...)))
	return path
}

// script writes a shell script, and returns its path.
func script(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must(t, writeProgram(path, []byte("#!/bin/sh\n"+text)))
	return path
}

func TestBundleIsFoundBesideItsProgramOrPackage(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, writeProgram("unpacked/config.json", nil))
	must(t, writeProgram("usr/lib/weft/plugin/config.json", nil))
	for program, want := range map[string]string{
		"unpacked/rootfs/weft": "unpacked", "usr/bin/weft": "usr/lib/weft/plugin", "usr/local/bin/weft": "", "unpacked/bin/weft": "",
	} {
		if got := FindBundle(program); got != want {
			t.Errorf("%s: bundle %q, want %q", program, got, want)
		}
	}
}

func TestCommandIsInstalledRestoredAndRemoved(t *testing.T) {
	ctx, runner := t.Context(), steps.Runner{Out: io.Discard}
	first, second := weftProgram(t, "1"), weftProgram(t, "2")
	c := Command{Path: filepath.Join(t.TempDir(), "bin/weft")}
	list, _ := c.Install(ctx, first)
	must(t, runner.Run(ctx, list...))
	if list, note := c.Install(ctx, first); len(list) > 0 || note != "" {
		t.Errorf("repeated: %d steps, note %q", len(list), note)
	}
	fail := steps.Check(func(context.Context) error {
		if !sameContent(c.Path, second) {
			t.Error("the command was not replaced")
		}
		return errors.New("failed")
	})
	list, _ = c.Install(ctx, second)
	if err := runner.Run(ctx, append(list, fail)...); err == nil || !sameContent(c.Path, first) {
		t.Errorf("the earlier command is not back after the error %v", err)
	}
	list, _ = c.Uninstall(ctx)
	must(t, runner.Run(ctx, list...))
	must(t, os.Remove(filepath.Dir(c.Path))) // This fails unless the directory is empty.
}

func TestFilesOfOthersStay(t *testing.T) {
	packaged, program := weftProgram(t, "1"), weftProgram(t, "2")
	link := filepath.Join(t.TempDir(), "weft")
	must(t, os.Symlink(packaged, link))
	t.Setenv("PATH", filepath.Dir(script(t, "dpkg-query", "exit 0")))
	for want, c := range map[string]Command{
		"belongs to a package": {Path: packaged},
		"its package":          {Path: filepath.Join(t.TempDir(), "weft"), Packaged: packaged},
		"a link":               {Path: link},
		"another program":      {Path: script(t, "weft", "")},
	} {
		if list, note := c.Install(t.Context(), program); len(list) > 0 || !strings.Contains(note, want) {
			t.Errorf("install: %d steps and note %q, want none and %q", len(list), note, want)
		}
		if list, note := c.Uninstall(t.Context()); len(list) > 0 || !strings.Contains(note, want) {
			t.Errorf("uninstall: %d steps and note %q, want none and %q", len(list), note, want)
		}
	}
}

func TestZonesThatTheUserChoseStay(t *testing.T) {
	for _, zones := range []string{"trusted (active)\n  interfaces: tun0 wf+", "trusted\n  interfaces: \n\nwork (active)\n  interfaces: wfb+ wfw+"} {
		f := Firewalld{Client: steps.Program{Name: script(t, "firewall-cmd", "echo '"+zones+"'")}}
		added, err := f.Install(t.Context())
		must(t, err)
		removed, err := f.Uninstall(t.Context())
		must(t, err)
		if len(added)+len(removed) > 0 {
			t.Errorf("%q: %d steps to install and %d to uninstall, want none", zones, len(added), len(removed))
		}
	}
}

func TestPluginHasNetworksOfBothDrivers(t *testing.T) {
	networks := []engine.Network{{Name: "lan", Driver: "weft:latest"}, {Name: "addresses", Driver: "bridge"}, {Name: "other", Driver: "weft:2"}}
	networks[1].IPAM.Driver = "weft"
	used := NetworksOf(&engine.Managed{Name: "weft:latest"}, networks)
	if len(used) != 2 || used[0].Name != "addresses" || used[1].Name != "lan" {
		t.Errorf("got %v, want addresses and lan", used)
	}
}

func TestOnlyBridgesWithoutZoneGetAdvice(t *testing.T) {
	zones := zonesByInterface("trusted\n  interfaces: wfb+\n\nwork\n  interfaces: shop\n")
	notes := adviseZones(zones, []string{"wfb1", "shop", "shop2"})
	if len(notes) != 1 || !strings.Contains(notes[0], "--add-interface=shop2 ") {
		t.Errorf("notes %q, want one about shop2", notes)
	}
}

func TestTrustInAllInterfacesGetsWarning(t *testing.T) {
	f := Firewalld{Client: steps.Program{Name: script(t, "firewall-cmd", "echo 'trusted\n  interfaces: wf+'")}}
	notes := f.Advice(t.Context(), nil)
	if len(notes) != 1 || !strings.Contains(notes[0], "--remove-interface=wf+ --permanent") {
		t.Errorf("notes %q, want one about wf+", notes)
	}
}
