package hostinfo

import (
	"path/filepath"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

var ufwEnabled = lazyregexp.New(`(?mi)^ENABLED=["']?yes`)

// UFWEnabled reports whether ufw is enabled on the host whose files are below root. It needs no privileges.
func UFWEnabled(root string) bool {
	config, err := input.ReadBytes(filepath.Join(root, "etc/ufw/ufw.conf"), input.MaxFileSize)
	return err == nil && ufwEnabled().Match(config)
}
