package project

import (
	"cmp"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// listComment precedes the line that weft adds to .env.
const listComment = "# weft migrate added the next line, and weft migrate --undo removes it."

var addedList = lazyregexp.New(`(?:^|\r?\n)` + regexp.QuoteMeta(listComment) + `\r?\nCOMPOSE_FILE=.*\n?`)

// dotEnvEscapes escapes a text for use between double quotes in .env.
var dotEnvEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `\$`)

// envFiles returns the files that Compose reads in place of .env.
func (o Options) envFiles() []string {
	if len(o.EnvFiles) > 0 {
		return o.EnvFiles
	}
	return strings.FieldsFunc(o.Env("COMPOSE_ENV_FILES"), func(r rune) bool { return r == ',' })
}

// variable returns one of Compose's own settings, from the environment or else from the env files. It ignores the
// line that weft added.
func (o Options) variable(dir, name string) string {
	return cmp.Or(o.Env(name), o.fileVariables(dir)[name])
}

// fileVariables returns the variables of the env files, or else of the .env in a directory.
func (o Options) fileVariables(dir string) map[string]string {
	files := o.envFiles()
	if len(files) == 0 {
		files = []string{filepath.Join(dir, ".env")}
	}
	values := map[string]string{}
	for _, file := range files {
		text, _ := readFile(file) // Compose reports a file that it needs and cannot read.
		maps.Copy(values, o.parseDotEnv(withoutList(text), values))
	}
	return values
}

// parseDotEnv returns the variables that a text sets. They may refer to the environment and to earlier ones. Compose
// itself reports syntax errors and unset variables.
func (o Options) parseDotEnv(text string, earlier map[string]string) map[string]string {
	logrus.SetOutput(io.Discard) // The parser warns through the global logger, which weft does not use.
	values, _ := dotenv.ParseWithLookup(strings.NewReader(text), o.lookUpWith(earlier))
	return values
}

// lookUpWith returns a function that finds a variable in the environment, or else among the earlier ones.
func (o Options) lookUpWith(earlier map[string]string) func(string) (string, bool) {
	return func(key string) (string, bool) {
		if key == "PWD" { // Compose gets it even if sudo has dropped it.
			dir, err := os.Getwd()
			return dir, err == nil
		}
		if value := o.Env(key); value != "" {
			return value, true
		}
		value, found := earlier[key]
		return value, found
	}
}

// addedFiles returns the files that weft's line in the .env of a directory yields, if there is such a line.
func (o Options) addedFiles(dir, separator string) []string {
	text, _ := readFile(filepath.Join(dir, ".env"))
	line := addedList().FindString(text)
	if line == "" {
		return nil
	}
	own := o.parseDotEnv(withoutList(text), nil)
	return strings.Split(o.parseDotEnv(line, own)["COMPOSE_FILE"], separator)
}

// listIsShadowed reports whether a line below weft's replaces COMPOSE_FILE instead of extending it.
func (o Options) listIsShadowed(path string) bool {
	text, _ := readFile(path)
	at := addedList().FindStringIndex(text)
	if at == nil {
		return false
	}
	added := o.parseDotEnv(text[:at[1]], nil)["COMPOSE_FILE"]
	return !strings.Contains(o.parseDotEnv(text, nil)["COMPOSE_FILE"], added)
}

// dotEnvListing returns the .env, beside an override or above it, in which weft's line names that file, or "".
func (o Options) dotEnvListing(override, separator string) string {
	dir, err := filepath.Abs(filepath.Dir(override))
	if err != nil {
		return ""
	}
	for {
		for _, file := range existingIn(dir, o.addedFiles(dir, separator)) {
			if sameFile(file, override) {
				return filepath.Join(dir, ".env")
			}
		}
		if dir == filepath.Dir(dir) {
			return ""
		}
		dir = filepath.Dir(dir)
	}
}

// literalList returns the value of COMPOSE_FILE for a user who has none.
func literalList(files []string, separator string) string {
	return "'" + strings.ReplaceAll(strings.Join(files, separator), "'", `\'`) + "'"
}

// extendingList returns a value that extends the user's own COMPOSE_FILE, so that later edits of that count.
func extendingList(defaults []string, override, separator string) string {
	return `"${COMPOSE_FILE:-` + strings.Join(defaults, separator) + "}" + dotEnvEscapes.Replace(separator+override) + `"`
}

// listLines returns what weft appends to .env. The last COMPOSE_FILE counts, so that of the user can stay.
func listLines(list string) string {
	return "\n" + listComment + "\nCOMPOSE_FILE=" + list + "\n"
}

// withoutList returns the text of a .env without the lines that weft added.
func withoutList(text string) string {
	at := addedList().FindStringIndex(text)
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
