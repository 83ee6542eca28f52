package install

import (
	"bytes"
	"os"
	"path/filepath"
)

// FindBundle returns the directory of the bundle that came with a program, or "". The program is either the bundle's
// own rootfs/weft, or a package's bin/weft.
func FindBundle(program string) string {
	dir := filepath.Dir(program)
	bundle := filepath.Dir(dir)
	if filepath.Base(dir) != "rootfs" {
		bundle = filepath.Join(bundle, "lib/weft/plugin")
	}
	if !exists(filepath.Join(bundle, "config.json")) {
		return ""
	}
	return bundle
}

// sameProgram reports whether two bundles or installed plugins have the same program.
func sameProgram(dir, other string) bool {
	return sameContent(filepath.Join(dir, "rootfs/weft"), filepath.Join(other, "rootfs/weft"))
}

func sameContent(path, other string) bool {
	a, err := os.ReadFile(path)
	if err != nil {
		return false
	}
	b, err := os.ReadFile(other)
	return err == nil && bytes.Equal(a, b)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
