package safefile

import (
	"fmt"
	"os"
)

// ReadRegular reads a file. It refuses a pipe or a device, which could make the command wait forever.
func ReadRegular(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", path)
	}
	return os.ReadFile(path)
}
