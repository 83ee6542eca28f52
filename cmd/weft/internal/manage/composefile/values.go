package composefile

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Setting is a scalar value at a path. The path consists of keys (string) and indexes of lists (int).
type Setting struct {
	Path  []any
	Value any
}

// Flatten returns the scalars of decoded YAML, in the order of their paths. An empty collection counts as null.
func Flatten(values any) (settings []Setting) {
	add := func(step, child any) {
		for _, s := range Flatten(child) {
			settings = append(settings, Setting{append([]any{step}, s.Path...), s.Value})
		}
	}
	switch v := values.(type) {
	case map[any]any:
		byName := map[string]any{}
		for key, child := range v {
			byName[fmt.Sprint(key)] = child
		}
		return Flatten(byName)
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			add(key, v[key])
		}
	case []any:
		for i, child := range v {
			add(i, child)
		}
	default:
		return []Setting{{Value: v}}
	}
	if len(settings) == 0 {
		return []Setting{{}}
	}
	return settings
}

// Missing returns the settings that decoded YAML does not have yet.
func Missing(values any, settings []Setting) []Setting {
	present := byPath(Flatten(values))
	return slices.DeleteFunc(slices.Clone(settings), func(s Setting) bool {
		return s.Value == nil || present[pathName(s.Path)] == s.text()
	})
}

// Unexpected returns a path at which after differs from before with the settings applied, or "".
func Unexpected(before, after any, settings []Setting) string {
	want := byPath(append(Flatten(before), settings...))
	got := byPath(Flatten(after))
	paths := slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(got))
	slices.Sort(paths)
	for _, path := range paths {
		if want[path] != got[path] {
			return path
		}
	}
	return ""
}

// text returns the value in a form to compare. As in Compose, 1400 equals "1400".
func (s Setting) text() string {
	if s.Value == nil {
		return "null"
	}
	return strconv.Quote(fmt.Sprint(s.Value))
}

// byPath indexes settings. A later one replaces those at its path and above it.
func byPath(settings []Setting) map[string]string {
	texts := map[string]string{}
	for _, s := range settings {
		for depth := range s.Path {
			delete(texts, pathName(s.Path[:depth]))
		}
		texts[pathName(s.Path)] = s.text()
	}
	return texts
}

func pathName(path []any) string {
	var name []byte
	for i, step := range path {
		if i > 0 {
			name = append(name, '/')
		}
		name = fmt.Append(name, step)
	}
	return string(name)
}

// Has reports whether a text has a path, even with null as its value.
func Has(text string, path ...any) bool {
	values, _ := split(text).values() // A text that cannot be edited has no paths.
	return slices.ContainsFunc(Flatten(values), func(s Setting) bool {
		return len(s.Path) >= len(path) && slices.Equal(s.Path[:len(path)], path)
	})
}
