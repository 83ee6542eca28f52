package daemon

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/overlay"
)

func TestLeaveIsRefusedAfterJoinWasCleared(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db, err := store.Open(filepath.Join(t.TempDir(), "weft.db"), store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	if err := db.Set(ctx, "peer/other", []byte(`{"addr":"192.0.2.2:7947"}`)); err != nil {
		t.Fatal(err)
	}
	never := func(overlay.JoinConfig) bool { return false }
	c, err := overlay.New(ctx, overlay.Config{Host: "me", Boot: db, Kept: db, Ready: never, Log: logrus.New()})
	if err != nil {
		t.Fatal(err)
	}
	p := &components{weft: db, cluster: c}
	if _, err := p.leave(ctx); !strings.Contains(fmt.Sprint(err), "still expects it") {
		t.Errorf("got %v, want a refusal", err)
	}
	if _, err := c.Leave(ctx); err != nil {
		t.Fatal(err)
	}
	if err := p.checkNotExpected(ctx); err != nil {
		t.Errorf("a leave that was interrupted cannot be repeated: %v", err)
	}
}
