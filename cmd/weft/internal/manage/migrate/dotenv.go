package migrate

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
)

// listComment precedes the line that weft adds to .env.
const listComment = "# weft migrate added the next line, and weft migrate --undo removes it."

var addedList = regexp.MustCompile(`(?:^|\r?\n)` + regexp.QuoteMeta(listComment) + `\r?\nCOMPOSE_FILE=.*\n?`)

// variable returns one of Compose's own settings, from the environment or else from the env files. It ignores the
// line that weft added.
func (o Options) variable(dir, name string) string {
	files := o.EnvFiles
	if len(files) == 0 {
		files = []string{filepath.Join(dir, ".env")}
	}
	values := map[string]string{}
	lookUp := func(key string) (string, bool) {
		value := cmp.Or(o.Env(key), values[key])
		return value, value != ""
	}
	for _, file := range files {
		text, _ := readFile(file) // Compose reports a file that it needs and cannot read or parse.
		parsed, _ := dotenv.ParseWithLookup(strings.NewReader(withoutList(text)), lookUp)
		maps.Copy(values, parsed)
	}
	return cmp.Or(o.Env(name), values[name])
}

// listLines returns what weft appends to .env. The last COMPOSE_FILE counts, so that of the user can stay.
func listLines(list string) string {
	return "\n" + listComment + "\nCOMPOSE_FILE='" + strings.ReplaceAll(list, "'", `\'`) + "'\n"
}

// withoutList returns the text of a .env without the lines that weft added.
func withoutList(text string) string {
	at := addedList.FindStringIndex(text)
	if at == nil {
		return text
	}
	before, after := text[:at[0]], text[at[1]:]
	if before != "" && after != "" && !strings.HasSuffix(before, "\n") {
		before += "\n"
	}
	return before + after
}

// linksElsewhere reports whether a file is a symbolic link that is absolute, leaves its directory or dangles.
func linksElsewhere(path string) bool {
	dir, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return false
	}
	defer func() { _ = dir.Close() }()
	_, err = dir.Stat(filepath.Base(path))
	return err != nil && exists(path)
}

func addList(path, list string) error {
	text, err := readFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return createFile(path, strings.TrimPrefix(listLines(list), "\n"))
	}
	if err != nil {
		return err
	}
	return overwrite(path, text+listLines(list))
}

func removeList(path string) error {
	text, err := readFile(path)
	if err != nil {
		return err
	}
	rest := withoutList(text)
	if rest == "" && strings.HasPrefix(text, listComment) { // Only a file that weft created begins with its comment.
		return os.Remove(path)
	}
	// Blank lines fill the file up to its old size, so it is valid even if the command is killed before the truncation.
	if err := overwrite(path, rest+strings.Repeat("\n", len(text)-len(rest))); err != nil {
		return err
	}
	return os.Truncate(path, int64(len(rest)))
}

// overwrite changes a file in place, so that it keeps its owner, mode and links. Unlike os.WriteFile, it does not
// truncate the file: a full disk must not cost the passwords in a .env.
func overwrite(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return cmp.Or(err, f.Close())
}
