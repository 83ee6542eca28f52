package swarm

import (
	"context"
	"errors"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/store"
)

// full is a disk that rejects all writes. It calls set on each attempt.
type full struct {
	disk
	set func()
}

func (f full) List(context.Context, string) ([]store.Record, error) { return nil, nil }
func (f full) Get(context.Context, string) (store.Record, error) {
	return store.Record{}, store.ErrNotFound
}
func (f full) Set(context.Context, string, []byte) error { f.set(); return errors.New("disk is full") }

// TestAssignTwice: a call that is repeated while the first one writes does not assume that the VNI
// is written.
func TestAssignTwice(t *testing.T) {
	var v *VNIs
	var again error
	calls := 0
	assign := func() error { return v.Assign(t.Context(), "a", 42) }
	d := full{set: func() {
		if calls++; calls == 1 {
			again = assign()
		}
	}}
	v, err := LoadVNIs(t.Context(), d, logrus.New())
	if err != nil {
		t.Fatal(err)
	}
	if err := assign(); err == nil || again == nil {
		t.Errorf("errors %v and %v, want two", err, again)
	}
}
