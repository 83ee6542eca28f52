package savedrules

import (
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

// DropIn is the file with which `weft install` makes nftables.service start without weft's rules.
const DropIn = "/etc/systemd/system/nftables.service.d/weft.conf"

// SkippedAtBoot reports whether the host below root loads the file at boot without weft's rules.
func (f File) SkippedAtBoot(root string) bool {
	enabled, _ := filepath.Glob(filepath.Join(root, "/etc/systemd/system/*.wants/nftables.service")) // Glob fails only for a malformed pattern
	text, err := input.ReadBytes(filepath.Join(root, DropIn), input.MaxFileSize)
	if err != nil || len(enabled) == 0 || f.reformatted {
		return false
	}
	replaces := func(path string) bool { return strings.Contains(string(text), ":"+path+"\n") }
	return replaces(f.Path) || replaces(filepath.Dir(f.Path))
}
