package project

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

// checkEncodings refuses the files whose encoding Compose cannot read, because its own errors name neither the cause
// nor the cure. It leaves other faults of a file to Compose.
func (p *Plan) checkEncodings() error {
	for _, path := range p.files.base {
		text, _ := readFile(path)
		if _, err := input.Text([]byte(text)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	envFiles := p.options.envFiles()
	if len(envFiles) == 0 {
		envFiles = []string{p.files.dotEnv}
	}
	for _, path := range envFiles {
		// For these, a byte order mark does not help.
		if text, _ := readFile(path); strings.Contains(text, "\x00") {
			return fmt.Errorf("%s: the text has NUL bytes, so it is binary or UTF-16, which Compose cannot read; save it as plain text in UTF-8", path)
		}
	}
	return nil
}
