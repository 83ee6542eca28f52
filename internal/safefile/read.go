package safefile

import (
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/weftnet/weft/internal/input"
)

// ReadRegular reads a file of at most limit bytes. It refuses a pipe or a device, which could make the command wait forever.
func ReadRegular(path string, limit int64) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", path)
	}
	return input.ReadBytes(path, limit)
}

// ReadBelow reads at most limit bytes of a regular file in a tree that somebody else controls. No link leads out of it.
func ReadBelow(dir, path string, limit int64) ([]byte, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	name := strings.TrimPrefix(path, "/")
	info, err := root.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", path)
	}
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // It may have become a pipe.
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return io.ReadAll(io.LimitReader(file, limit))
}
