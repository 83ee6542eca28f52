package input

import (
	"bytes"
	"errors"
	"fmt"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ReadFile reads a text file of at most MaxFileSize, and converts it as Text does.
func ReadFile(path string) ([]byte, error) { return ReadText(path, MaxFileSize) }

// ReadText is ReadFile with another limit, in bytes.
func ReadText(path string, limit int64) ([]byte, error) {
	data, err := ReadBytes(path, limit)
	if err != nil {
		return nil, err
	}
	text, err := Text(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// Text converts the content of a text file to UTF-8 without a byte order mark, and its line ends from CRLF or CR to LF.
// UTF-16 needs its mark, which Notepad and PowerShell write. Other bytes stay as they are, so a comment in Latin-1 does
// no harm.
func Text(data []byte) ([]byte, error) {
	data, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(data, 0) >= 0 {
		return nil, errors.New("the text has NUL bytes, so it is binary, UTF-32, or UTF-16 without a byte order mark; save it as plain text in UTF-8")
	}
	if bytes.HasPrefix(data, []byte(`{\rtf1`)) {
		return nil, errors.New("the file is in Rich Text Format (RTF); save it as plain text in UTF-8")
	}
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	// Files that were joined with cat have a byte order mark where each began.
	return bytes.ReplaceAll(data, []byte("\n\ufeff"), []byte("\n")), nil
}
