//go:build e2e

package harness

import (
	"os"
	"path/filepath"
	"testing"
)

// Board is the hardware of a host. Namespaces have none, so the wrapper of runc mounts files over the kernel's in each
// plugin. A host without a Board is a container to weft, and has a random identity on any machine.
type Board struct {
	MAC  string // the factory address of its card
	UUID string // the firmware's; a Raspberry Pi has none
	// Guest means that the host is a container that was given the board's card.
	Guest bool
}

// describeBoard writes the files for the wrapper of runc. They last until the next boot.
func (e *Engine) describeBoard(tb testing.TB) {
	tb.Helper()
	if e.Board == nil {
		return
	}
	card := "sys/class/net/" + e.LAN.Card
	files := map[string]string{
		card + "/address":             e.Board.MAC,
		card + "/addr_assign_type":    "0",
		card + "/carrier":             "1",
		card + "/device/uevent":       "",
		"proc/sys/net/core/somaxconn": "4096",
	}
	if e.Board.UUID != "" {
		files["sys/class/dmi/id/product_uuid"] = e.Board.UUID
	}
	if !e.Board.Guest {
		files["proc/sys/net/core/netdev_max_backlog"] = "1000"
	}
	for name, value := range files {
		file := e.File("run/board", name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			tb.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(value+"\n"), 0o644); err != nil {
			tb.Fatal(err)
		}
	}
}

// ReplaceDisk cuts the power, and boots the host with a new data root, which has the image and no plugin.
func (e *Engine) ReplaceDisk(tb testing.TB) {
	tb.Helper()
	e.checkRepaired(tb)
	e.Boot(tb, func() {
		if err := os.RemoveAll(e.Data()); err != nil {
			tb.Fatal(err)
		}
		e.seed(tb, Suite.Version)
	})
	e.Must(tb, "plugin", "rm", e.Plugin) // It has the ID of the previous disk's plugin, unlike a real installation.
}
