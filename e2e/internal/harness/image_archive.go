//go:build e2e

package harness

import (
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// WrapInGzip returns a copy of a large archive for docker import, in gzip's format but not compressed. Docker compresses
// a plain archive, which can take minutes on a busy machine.
//
// Upstream: Docker 29.6.0: daemon/containerd/image_import.go, saveArchive.
func WrapInGzip(tb testing.TB, archive string) string {
	tb.Helper()
	plain, err := os.Open(archive)
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { _ = plain.Close() }()
	wrapped, err := os.Create(filepath.Join(tb.TempDir(), "image.tar.gz"))
	if err != nil {
		tb.Fatal(err)
	}
	writer, _ := gzip.NewWriterLevel(wrapped, gzip.NoCompression) // The level is valid.
	_, err = io.Copy(writer, plain)
	if err := errors.Join(err, writer.Close(), wrapped.Close()); err != nil {
		tb.Fatal(err)
	}
	return wrapped.Name()
}
