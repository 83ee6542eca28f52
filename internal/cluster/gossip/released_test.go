package gossip

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// TestReleased decodes messages of earlier releases, stored as SENDER KIND HEX. messages.txt has an exchange between
// two hosts, and fields.txt a value for each field. The .meant files have the expected results. Never change these
// files: such hosts still run. Fields of later releases are zero, so the text omits them.
func TestReleased(t *testing.T) {
	sets, err := filepath.Glob("testdata/*/*.txt")
	if err != nil || len(sets) == 0 {
		t.Fatalf("no messages: %v", err)
	}
	for _, sent := range sets {
		t.Run(strings.TrimPrefix(sent, "testdata/"), func(t *testing.T) {
			meant := linesOf(t, strings.TrimSuffix(sent, ".txt")+".meant")
			for i, line := range linesOf(t, sent) {
				got, want := understood(t, line), ""
				if i < len(meant) {
					want = meant[i]
				}
				if got != want {
					t.Errorf("message %d is understood as\n%s\nand meant\n%s", i+1, got, want)
				}
			}
		})
	}
}

func linesOf(t *testing.T, file string) []string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
}

// understood returns a message as this release decodes it.
func understood(t *testing.T, line string) string {
	t.Helper()
	f := strings.Fields(line)
	b, err := hex.DecodeString(f[2])
	if err != nil {
		t.Fatal(err)
	}
	var m any
	switch f[1] {
	case "message":
		var all message
		all, err = decode(b)
		for _, k := range all.Advertisements {
			if err := k.Advertisement.Check(math.MaxUint64); err != nil {
				t.Errorf("refused: %v", err)
			}
		}
		m = all
	case "question":
		var q struct {
			To, From string
			Number   uint64
			Answer   bool
			Body     string
		}
		if b[0] == wireTo {
			r := &reader{rest: b[1:]}
			q.To, b = r.text(), r.rest
		}
		from, number, answer, body, ok := decodeRequest(b)
		if !ok {
			t.Errorf("no question: %s", line)
		}
		q.From, q.Number, q.Answer, q.Body = from, number, answer, string(body)
		m = q
	case "meta":
		var of meta
		err = json.Unmarshal(b, &of)
		m = of
	}
	if err != nil {
		t.Errorf("%v: %s", err, line)
	}
	return f[0] + " " + f[1] + " " + textOf(reflect.ValueOf(m))
}

// namesInSets has the fields that the .meant files know by another name.
var namesInSets = map[string]string{"Encryption": "Cipher"}

// textOf prints a value without the fields that are zero.
func textOf(v reflect.Value) string {
	var parts []string
	switch _, prints := reflect.TypeAssert[fmt.Stringer](v); {
	case prints:
		return fmt.Sprint(v)
	case v.Kind() == reflect.Struct:
		for f, value := range v.Fields() {
			if !value.IsZero() {
				parts = append(parts, cmp.Or(namesInSets[f.Name], f.Name)+":"+textOf(value))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, textOf(v.Index(i)))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case v.Kind() == reflect.String:
		return fmt.Sprintf("%q", v)
	}
	return fmt.Sprint(v)
}
