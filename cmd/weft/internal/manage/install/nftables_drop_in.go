package install

import (
	"context"
	_ "embed" // for the drop-in
	"os"
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/savedrules"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

var (
	//go:embed units/nftables-weft.conf
	dropInText string
	//go:embed units/nftables-weft.sh
	dropInScriptText string
)

// NftablesDropIn makes nftables.service start without weft's rules in a saved ruleset. It is also for hosts that get
// the service later. Without systemd, there are no steps.
type NftablesDropIn struct {
	Root   string // Root replaces "/" in tests.
	Ignore bool   // Ignore is for rootless Docker, whose rules are not in the host's ruleset.
}

// Install returns the steps that write the drop-in and its script.
func (d NftablesDropIn) Install() []steps.Step {
	if !d.applies() {
		return nil
	}
	list := append(writeSteps(d.script(), dropInScriptText), writeSteps(d.file(), dropInText)...)
	if len(list) == 0 {
		return nil
	}
	return append(list, systemctlStep("daemon-reload"))
}

// Uninstall returns the steps that remove both, and their directory if that is empty then.
func (d NftablesDropIn) Uninstall() (list []steps.Step) {
	if !d.applies() {
		return nil
	}
	for _, file := range []string{d.file(), d.script()} {
		if exists(file) {
			list = append(list, removeFileStep(file))
		}
	}
	if len(list) == 0 {
		return nil
	}
	removeDir := steps.Step{Do: func(context.Context) error {
		_ = os.Remove(filepath.Dir(d.file())) // It fails if the directory has other drop-ins.
		return nil
	}}
	return append(list, removeDir, systemctlStep("daemon-reload"))
}

func (d NftablesDropIn) applies() bool {
	return !d.Ignore && !isMasked(d.file()) && runsSystemd(d.Root)
}

func (d NftablesDropIn) file() string { return filepath.Join("/", d.Root, savedrules.DropIn) }

func (d NftablesDropIn) script() string { return filepath.Join(filepath.Dir(d.file()), "weft.sh") }
