package ipam

import (
	"context"
	"testing"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/options"
)

// late carries out writes on command, and reports an unknown outcome.
type late struct {
	records
	writes []store.Batch
}

func (l *late) Write(_ context.Context, b store.Batch) (uint64, error) {
	l.writes = append(l.writes, b)
	return 0, store.ErrUncertain
}

// TestMadeOnce: random values that a host creates once stay the same if writes land late.
func TestMadeOnce(t *testing.T) {
	for key, made := range map[string]func(*house) (string, error){
		"ipam/duid": func(h *house) (string, error) {
			err := h.dhcp.Identify(t.Context())
			return string(h.dhcp.Client("", "", options.MAC{}).DUID), err
		},
		ulaKey: func(h *house) (string, error) {
			r, err := h.ranges(t.Context(), true)
			return r[0].Prefix.String(), err
		},
	} {
		h, l := newHouse(t), &late{}
		h.wrap = func(r records) records { l.records = r; return l }
		h.restart()
		for range 2 {
			if _, err := made(h); err == nil {
				t.Fatal(key, "is there before it is written")
			}
		}
		land := func(b store.Batch) {
			if _, err := l.records.Write(t.Context(), b); err != nil {
				t.Fatal(err)
			}
		}
		land(l.writes[0])
		got, err := made(h)
		land(l.writes[1])
		if r, gerr := h.bolt.Get(t.Context(), key); err != nil || gerr != nil || string(r.Value) != got {
			t.Errorf("%s is %q, and on disk %q: %v, %v", key, got, r.Value, err, gerr)
		}
	}
}
