package main

import (
	"encoding/json"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
)

// docs/reference/status.md must list exactly the fields that `weft status --json` can have.
func TestStatusJSONFieldsMatchTheDocs(t *testing.T) {
	var doc hoststatus.Host
	fill(t, reflect.ValueOf(&doc).Elem())
	b, err := json.Marshal(doc)
	if err != nil {
		t.Fatal(err)
	}
	var decoded any
	if err := json.Unmarshal(b, &decoded); err != nil {
		t.Fatal(err)
	}
	has := map[string]bool{}
	paths(decoded, "", has)
	page, err := os.ReadFile("../../docs/reference/status.md")
	if err != nil {
		t.Fatal(err)
	}
	told := documented(string(page))
	if len(has) < 80 || len(told) < 80 {
		t.Errorf("%d fields in the document, %d in docs/reference/status.md", len(has), len(told))
	}
	for _, p := range slices.Sorted(maps.Keys(has)) {
		if !told[p] {
			t.Errorf("docs/reference/status.md does not have %s", p)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(told)) {
		if !has[p] {
			t.Errorf("docs/reference/status.md has %s, which is in no document", p)
		}
	}
}

// fill sets every field to a value that is not omitted.
func fill(t *testing.T, v reflect.Value) {
	t.Helper()
	switch x := v.Addr().Interface().(type) {
	case *time.Time:
		*x = at
	case *netip.Addr:
		*x = netip.MustParseAddr("10.1.0.1")
	case *netip.Prefix:
		*x = netip.MustParsePrefix("10.1.0.0/24")
	case *netip.AddrPort:
		*x = netip.MustParseAddrPort("10.1.0.2:80")
	default:
		switch v.Kind() {
		case reflect.Struct:
			for i := range v.NumField() {
				if v.Type().Field(i).IsExported() {
					fill(t, v.Field(i))
				}
			}
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(t, v.Index(0))
		case reflect.Array:
			for i := range v.Len() {
				fill(t, v.Index(i))
			}
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(t, v.Elem())
		case reflect.Map:
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem())) // JSON may omit an empty map.
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Int, reflect.Int64:
			v.SetInt(1)
		case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
			v.SetUint(1)
		default:
			t.Fatalf("no value for a %s", v.Type())
		}
	}
}

// paths collects the fields of a document, in the form networks[].id.
func paths(v any, at string, all map[string]bool) {
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			if k == "" { // The empty string is a map key that fill has set, not a field.
				continue
			}
			p := strings.TrimPrefix(at+"."+k, ".")
			if _, list := x.([]any); list {
				p += "[]"
			}
			all[p] = true
			paths(x, p, all)
		}
	case []any:
		for _, x := range v {
			paths(x, at, all)
		}
	}
}

var quoted = regexp.MustCompile("`([^`]+)`")

// documented returns the JSON fields that the table in docs/reference/status.md lists. The first name in a row is a child of the
// most recent name without a dot, and the row's other names are its siblings. The parents of a field count as
// documented, too.
func documented(page string) map[string]bool {
	all, section := map[string]bool{}, ""
	add := func(p string) {
		for ; p != ""; p = p[:max(strings.LastIndex(p, "."), 0)] {
			all[p] = true
		}
	}
	for l := range strings.Lines(page) {
		cells := strings.Split(l, " | ")
		if !strings.HasPrefix(l, "| `") || len(cells) < 2 {
			continue
		}
		beside := ""
		for i, m := range quoted.FindAllStringSubmatch(cells[0], -1) {
			switch name := m[1]; {
			case !strings.HasPrefix(name, "."):
				section = name
				add(name)
			case i == 0:
				beside = section + name[:strings.LastIndex(name, ".")]
				add(section + name)
			default:
				if n := strings.LastIndex(name, "."); n > 0 { // The name has further dots, so it is nested deeper or inside a list.
					beside = section + name[:n]
					add(section + name)
				} else {
					add(beside + name)
				}
			}
		}
	}
	return all
}
