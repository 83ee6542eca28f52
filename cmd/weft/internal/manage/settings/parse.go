package settings

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// InputError is an error in the settings that the user gave. It contains no secret.
type InputError struct{ error }

func inputErrorf(format string, args ...any) error { return InputError{fmt.Errorf(format, args...)} }

var assignment = lazyregexp.New(`(?s)^([\w.-]+)=(.*)$`)

// Parse reads arguments of the form KEY=VALUE. An error names an argument by its position, because it may be part of
// a password.
func Parse(args []string) (Values, error) {
	given := Values{}
	for i, arg := range args {
		match := assignment().FindStringSubmatch(arg)
		if match == nil {
			return nil, inputErrorf("setting %d of %d: not KEY=VALUE; write it as LOG_LEVEL=debug, and quote a value with spaces", i+1, len(args))
		}
		name, value := canonicalName(match[1]), match[2]
		if earlier, ok := given[name]; ok && earlier != value {
			return nil, inputErrorf("setting %d of %d: its key is given twice; write it once, and a list with commas", i+1, len(args))
		}
		if !utf8.ValidString(value) {
			return nil, inputErrorf("setting %d of %d: not in UTF-8, so Docker would alter it; retype it", i+1, len(args))
		}
		if name == EngineSource {
			value = strings.TrimPrefix(strings.TrimSpace(value), "unix://")
		}
		given[name] = value
	}
	return given, nil
}

// canonicalName accepts log-level for LOG_LEVEL, and the spellings of docker plugin set.
func canonicalName(typed string) string {
	name := strings.ToLower(typed)
	if name == EngineSource || name == "engine" {
		return EngineSource
	}
	name = strings.TrimSuffix(name, ".value")
	return strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}
