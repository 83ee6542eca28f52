package hostinfo

import (
	"os"
	"path/filepath"
	"regexp"
)

var ufwEnabled = regexp.MustCompile(`(?mi)^ENABLED=["']?yes`)

// UFWEnabled reports whether ufw is enabled on the host whose files are below root. It needs no privileges.
func UFWEnabled(root string) bool {
	config, err := os.ReadFile(filepath.Join(root, "etc/ufw/ufw.conf"))
	return err == nil && ufwEnabled.Match(config)
}
