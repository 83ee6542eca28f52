// Package compattest lists the interfaces and formats of published releases, and fails a test if today's program lacks
// an item. New items pass.
//
// used.txt has what users type and read; stored.txt has stored records and the messages between hosts. A line reads
// KIND: NAME, or KIND: NAME: TYPE.
//
// Entry points: [Used], [Items], [Stored].
package compattest

import (
	"cmp"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

var update = flag.Bool("update", false, "add new items to the lists of what releases have; no item is removed")

const (
	used   = "used.txt"
	stored = "stored.txt"
)

// Used fails the test for each item of a kind in used.txt that is not in have.
func Used(t *testing.T, kind string, have []string) {
	t.Helper()
	checkNoneMissing(t, used, kind, have)
}

// Items returns the items of a kind in used.txt, for a test that tries each of them.
func Items(t *testing.T, kind string) []string {
	t.Helper()
	list := items(t, used, kind)
	if len(list) == 0 {
		t.Errorf("%s has no %s", used, kind)
	}
	return list
}

// Stored fails the test for each field of a kind in stored.txt that v lacks; v is a record or a message to other hosts.
// It also fails for a new field that is written even when empty: after a failed upgrade, the earlier release runs again,
// and it refuses records with unknown fields.
func Stored(t *testing.T, kind string, v any) {
	t.Helper()
	have := Fields(t, v)
	refused := newRequiredFields(items(t, stored, kind), have)
	for _, f := range refused {
		t.Errorf("%s: %s is new, and written even if it is empty: a failed upgrade could not return to the earlier release; "+
			"tag it with omitempty or omitzero", kind, nameOf(f))
	}
	checkNoneMissing(t, stored, kind, without(have, refused))
}

// checkNoneMissing fails the test for each released item of a kind that is not in have. With -update, it then adds the
// new items to the list.
func checkNoneMissing(t *testing.T, list, kind string, have []string) {
	t.Helper()
	released := items(t, list, kind)
	for _, line := range missingItems(released, have) {
		t.Errorf("%s: %s", kind, line)
	}
	switch {
	case *update:
		add(t, list, kind, without(have, released))
	case len(released) == 0:
		t.Errorf("%s has no %s; add what there is with -update", list, kind)
	}
}

// missingItems returns a line for each released item that the program no longer has, or has with another type. An
// optional field may become one that is always there.
func missingItems(released, have []string) (lines []string) {
	for _, item := range released {
		if slices.Contains(have, item) || slices.Contains(have, strings.TrimSuffix(item, optional)) {
			continue
		}
		now := "gone"
		if i := slices.IndexFunc(have, func(h string) bool { return nameOf(h) == nameOf(item) }); i >= 0 {
			now = have[i]
		}
		lines = append(lines, "a release has "+item+"; now it is "+now)
	}
	return lines
}

// newRequiredFields returns the new fields of released objects that are always written.
func newRequiredFields(released, have []string) (fields []string) {
	old := map[string]bool{"": len(released) > 0}
	for _, item := range released {
		old[nameOf(item)] = true
	}
	for _, f := range have {
		name := nameOf(f)
		object := name[:max(strings.LastIndexByte(name, '.'), 0)]
		if old[object] && !old[name] && !strings.HasSuffix(f, optional) {
			fields = append(fields, f)
		}
	}
	return fields
}

// without returns the items of list whose names are not in other.
func without(list, other []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(a string) bool {
		return slices.ContainsFunc(other, func(b string) bool { return nameOf(a) == nameOf(b) })
	})
}

// nameOf returns an item without its type.
func nameOf(item string) string {
	name, _, _ := strings.Cut(item, ": ")
	return name
}

func items(t *testing.T, list, kind string) (all []string) {
	t.Helper()
	text, err := os.ReadFile(path(list))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if item, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), kind+": "); ok {
			all = append(all, item)
		}
	}
	return all
}

// add adds items to a list. The tests of several packages may do so at once.
func add(t *testing.T, list, kind string, fresh []string) {
	t.Helper()
	f, err := os.OpenFile(path(list), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
	if err == nil {
		var text []byte
		if text, err = io.ReadAll(f); err == nil {
			_, err = f.WriteAt([]byte(merge(string(text), kind, fresh)), 0)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// merge adds items to the text of a list. The list stays sorted below its header comment, with an object before its
// fields.
func merge(text, kind string, fresh []string) string {
	lines := slices.Collect(strings.Lines(text))
	for _, item := range fresh {
		lines = append(lines, kind+": "+item+"\n")
	}
	slices.SortStableFunc(lines, func(a, b string) int {
		if a[0] == '#' && b[0] == '#' {
			return 0
		}
		return cmp.Compare(strings.ReplaceAll(a, ":", "\t"), strings.ReplaceAll(b, ":", "\t"))
	})
	return strings.Join(lines, "")
}

// path returns the file of a list. Tests run in their package's directory, so it searches upwards for the module's
// root. The path of this source file would not do: -trimpath removes it.
func path(list string) string {
	root := "."
	const maxDepth = 10
	for range maxDepth {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			break
		}
		root = filepath.Join(root, "..")
	}
	return filepath.Join(root, "internal", "testutil", "compattest", list)
}
