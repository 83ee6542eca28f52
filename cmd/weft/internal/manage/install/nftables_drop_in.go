package install

import (
	"context"
	_ "embed" // for the drop-in
	"os"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/savedrules"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

var (
	//go:embed units/nftables-weft.conf
	dropInText string
	//go:embed units/nftables-weft.sh
	dropInScriptText string
	//go:embed units/nftables-weft-reload.conf
	reloadDropInText string
	//go:embed units/nftables-weft-reload.sh
	reloadScriptText string
)

// NftablesDropIn makes nftables.service start without weft's rules in a saved ruleset, and keep the present ones in a
// reload. It is also for hosts that get the service later. Without systemd, there are no steps.
type NftablesDropIn struct {
	Root   string // Root replaces "/" in tests.
	Ignore bool   // Ignore is for rootless Docker, whose rules are not in the host's ruleset.
}

// dropInFile is a file in the service's directory of drop-ins.
type dropInFile struct{ path, text string }

// files returns each script before the drop-in that runs it, except for those that the owner has masked.
func (d NftablesDropIn) files() (list []dropInFile) {
	if d.Ignore || !runsSystemd(d.Root) {
		return nil
	}
	dir := filepath.Dir(d.file())
	if !isMasked(d.file()) {
		list = append(list, dropInFile{filepath.Join(dir, "weft.sh"), dropInScriptText}, dropInFile{d.file(), dropInText})
	}
	if reload := filepath.Join(dir, "00-weft-reload.conf"); !isMasked(reload) && !isMasked(d.file()) {
		list = append(list, dropInFile{filepath.Join(dir, "weft-reload.sh"), reloadScriptText}, dropInFile{reload, reloadDropInText})
	}
	return list
}

// Install returns the steps that write the drop-ins and their scripts.
func (d NftablesDropIn) Install() (list []steps.Step) {
	for _, file := range d.files() {
		list = append(list, writeSteps(file.path, file.text)...)
	}
	if len(list) == 0 {
		return nil
	}
	return append(list, systemctlStep("daemon-reload"))
}

// Uninstall returns the steps that remove them, and their directory if that is empty then.
func (d NftablesDropIn) Uninstall() (list []steps.Step) {
	for _, file := range slices.Backward(d.files()) {
		if exists(file.path) {
			list = append(list, removeFileStep(file.path))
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

func (d NftablesDropIn) file() string { return filepath.Join("/", d.Root, savedrules.DropIn) }
