package hostinfo

import (
	"path/filepath"
	"regexp"

	"github.com/weftnet/weft/internal/input"
)

var ufwEnabled = regexp.MustCompile(`(?mi)^ENABLED=["']?yes`)

// UFWEnabled reports whether ufw is enabled on the host whose files are below root. It needs no privileges.
func UFWEnabled(root string) bool {
	config, err := input.ReadBytes(filepath.Join(root, "etc/ufw/ufw.conf"), input.MaxFileSize)
	return err == nil && ufwEnabled.Match(config)
}
