package install

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMaskedResolverUnitsAreNotInstalled(t *testing.T) {
	units := ResolverUnits{Root: t.TempDir()}
	for _, dir := range []string{units.dir(), filepath.Join(units.Root, "run/systemd/system")} {
		if err := os.MkdirAll(dir, 0o750); err != nil {
			t.Fatal(err)
		}
	}
	if len(units.Install(t.Context())) == 0 {
		t.Error("a host with systemd gets no units")
	}
	if err := os.Symlink(os.DevNull, filepath.Join(units.dir(), pathUnit)); err != nil {
		t.Fatal(err)
	}
	if steps := units.Install(t.Context()); len(steps) > 0 {
		t.Errorf("%d steps in spite of the mask", len(steps))
	}
	if steps := units.Uninstall(); len(steps) > 0 {
		t.Errorf("%d steps remove the mask", len(steps))
	}
}
