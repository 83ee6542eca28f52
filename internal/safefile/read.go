package safefile

import (
	"fmt"
	"os"

	"github.com/weftnet/weft/internal/input"
)

// ReadRegular reads a file of at most limit bytes. It refuses a pipe or a device, which could make the command wait forever.
func ReadRegular(path string, limit int64) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", path)
	}
	return input.ReadBytes(path, limit)
}
