package page

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

// TokenFile is the name of the file in the state directory that holds the page's token.
const TokenFile = "page-token"

// minTokenLength rules out tokens that could be guessed.
const minTokenLength = 16

// Token returns the token in the state directory dir. It creates both if they do not exist, readable only by root.
// To get a new token, delete the file and restart the plugin.
func Token(dir string) (string, error) {
	name := filepath.Join(dir, TokenFile)
	b, err := input.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(b) == 0 { // A power cut can leave a new file empty.
		b = []byte(rand.Text() + "\n")
		err = errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(name, b, 0o600))
	}
	if err != nil {
		return "", fmt.Errorf("token of the page: %w", err)
	}
	token := strings.TrimSpace(string(b))
	if len(token) < minTokenLength {
		return "", fmt.Errorf("token of the page: %s has fewer than %d characters; delete it for a new one", name, minTokenLength)
	}
	return token, nil
}
