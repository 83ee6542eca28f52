package composefile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/yamlsize"
	"github.com/weftnet/weft/internal/safefile"
)

// MaxSize limits each file of a project, in bytes. Compose takes seconds for a megabyte, and a move runs it many times.
const MaxSize = 4 << 20

// ErrTooLarge means that a file exceeds MaxSize.
var ErrTooLarge = fmt.Errorf("larger than %d MiB, weft's limit for a file of a Compose project; shorten it, or split the project", MaxSize>>20)

// maxExpandedSize limits a Compose file whose aliases are written out, as yamlsize counts it.
const maxExpandedSize = 8 * MaxSize

var (
	errDevice  = errors.New("a device, and not a regular file; name a file of the Compose project")
	errAliases = errors.New("too large once its YAML aliases are written out; nest fewer aliases, or split the project")
)

// CheckSize returns an error if one of the files exceeds MaxSize, or is a device, which may have no end. It ignores
// those that it cannot find.
func CheckSize(paths ...string) error {
	null, _ := os.Stat(os.DevNull) // People name it for an empty file.
	for _, path := range paths {
		info, _ := os.Stat(path)
		switch {
		case info == nil, os.SameFile(info, null):
		case info.Mode()&fs.ModeDevice != 0:
			return fmt.Errorf("%s: %w", path, errDevice)
		case info.Size() > MaxSize:
			return fmt.Errorf("%s: %w", path, ErrTooLarge)
		}
	}
	return nil
}

// CheckSizeWithReferences is like CheckSize for Compose files and for those that they include, extend or take variables
// from, unless a variable names them. It limits what their aliases stand for too. dir is the project's directory.
func CheckSizeWithReferences(dir string, paths []string) error {
	var visited visitedFiles
	for _, path := range paths {
		if err := visited.checkSize(dir, path); err != nil {
			return err
		}
	}
	return nil
}

// visitedFiles ends cycles of references.
type visitedFiles []os.FileInfo

func (v *visitedFiles) checkSize(dir, path string) error {
	if err := CheckSize(path); err != nil {
		return err
	}
	info, _ := os.Stat(path) // Compose reports a file that it cannot read.
	same := func(other os.FileInfo) bool { return os.SameFile(info, other) }
	if info == nil || !info.Mode().IsRegular() || slices.ContainsFunc(*v, same) {
		return nil
	}
	*v = append(*v, info)
	text, _ := safefile.ReadRegular(path, MaxSize)
	if expandsTooFar(text) {
		return fmt.Errorf("%s: %w", path, errAliases)
	}
	for _, next := range references(text) {
		if !filepath.IsAbs(next) {
			next = filepath.Join(dir, next)
		}
		if err := v.checkSize(filepath.Dir(next), next); err != nil {
			return err
		}
	}
	return nil
}

// expandsTooFar reports whether a document of the text exceeds maxExpandedSize. Compose reports errors of syntax.
func expandsTooFar(text []byte) bool {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		if decoder.Decode(&document) != nil {
			return false
		}
		if yamlsize.Exceeds(&document, maxExpandedSize) {
			return true
		}
	}
}

// references returns the paths under include, extends and env_file.
func references(text []byte) (paths []string) {
	var file struct {
		Include  any
		Services map[string]struct {
			Extends struct{ File string }
			EnvFile any `yaml:"env_file"`
		}
	}
	_ = yaml.Unmarshal(text, &file) // Decoding goes on after a value of another type, such as extends: NAME.
	values := []any{file.Include}
	for _, s := range file.Services {
		values = append(values, s.Extends.File, s.EnvFile)
	}
	for _, s := range Flatten(values) {
		if path, _ := s.Value.(string); path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}
