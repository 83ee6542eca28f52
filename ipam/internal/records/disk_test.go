package records

import (
	"encoding/json"
	"testing"

	"github.com/weftnet/weft/internal/store"
)

// The fast path must decode a record as encoding/json does.
func FuzzAddress(f *testing.F) {
	for _, s := range []string{
		`{"Version":1,"Kind":"auto","Created":"2026-12-21T22:07:23.123456789Z"}`,
		`{"Version":1,"Kind":"named","Name":"web \u003c","Created":"2026-12-21T22:07:23Z"}`,
		`{"Version":1,"Kind":"named","Name":"web"}`, `{"Version":1,"Kind":"a","More":5}`, `{"Version":2,"Kind":"a"}`, `{"Version":1,"}`, `{"Version":1}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		var got, want Address
		if !json.Valid(value) || !store.Strings(value, got.set) {
			return
		}
		if err := store.Decode("key", value, &want); err != nil {
			t.Fatalf("%s is read as %+v, although %v", value, got, err)
		}
		got.Version = want.Version
		if got != want {
			t.Errorf("%s is read as %+v, want %+v", value, got, want)
		}
	})
}
