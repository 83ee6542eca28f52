package input

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// The limits for files, in bytes.
const (
	// MaxFileSize is for what a person writes or saves, such as settings, a token or a bundle of certificates.
	MaxFileSize = 4 << 20
	// MaxDataSize is for what a program fills, such as a journal, an address plan or saved firewall rules.
	MaxDataSize = 128 << 20
)

// TooLargeError means that a file exceeds the limit of its reader.
type TooLargeError struct {
	Limit int64 // Limit is in bytes.
}

func (e TooLargeError) Error() string {
	if e.Limit%(1<<20) == 0 {
		return fmt.Sprintf("larger than %d MiB; check that it is the right file", e.Limit>>20)
	}
	return fmt.Sprintf("longer than %d bytes; check that it is the right file", e.Limit)
}

// ReadBytes is like os.ReadFile, but refuses a file of more than limit bytes, even a pipe or a device without an end.
func ReadBytes(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err == nil && info.Size() > limit {
		return nil, fmt.Errorf("%s: %w", path, TooLargeError{limit})
	}
	data, err := ReadAll(f, limit)
	if errors.Is(err, TooLargeError{limit}) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, err
}

// ReadAll is like io.ReadAll, but refuses more than limit bytes.
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(data)) > limit {
		return nil, TooLargeError{limit}
	}
	return data, err
}
