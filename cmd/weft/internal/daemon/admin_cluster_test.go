package daemon

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/store"
)

// hostWithoutToken returns the components of a host that has a record of host2, but no settings for a cluster.
func hostWithoutToken(t *testing.T) *components {
	t.Helper()
	ctx := t.Context()
	db, err := store.Open(filepath.Join(t.TempDir(), "weft.db"), store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	if err := db.Set(ctx, "peer/other", []byte(`{"addr":"192.0.2.2:7947","name":"host2"}`)); err != nil {
		t.Fatal(err)
	}
	p := &components{weft: db, run: db, kernel: new(kernel.Kernel)}
	if p.cluster, err = newCluster(ctx, Settings{}, p, "me", "host1", logrus.New()); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestLeaveIsRefusedAfterJoinWasCleared(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := hostWithoutToken(t)
	if _, err := p.leave(ctx); !strings.Contains(fmt.Sprint(err), "still expects it") {
		t.Errorf("got %v, want a refusal", err)
	}
	if _, err := p.cluster.Leave(ctx); err != nil {
		t.Fatal(err)
	}
	if err := p.checkNotExpected(ctx); err != nil {
		t.Errorf("a leave that was interrupted cannot be repeated: %v", err)
	}
}

func TestHostWithoutTokenCanForgetTheOthers(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := hostWithoutToken(t)
	var d daemon
	if _, err := d.forgetHost(p, ctx, "host9"); !strings.Contains(fmt.Sprint(err), "missing: host2") {
		t.Errorf("an unknown host: %v", err)
	}
	if err := p.checkNotExpected(ctx); !strings.Contains(fmt.Sprint(err), "forget HOST` here for each: host2") {
		t.Errorf("the refusal names no way out: %v", err)
	}
	if done, err := d.forgetHost(p, ctx, "host2"); !strings.Contains(fmt.Sprint(done), "weft cluster leave") {
		t.Fatalf("got %v, error %v", done, err)
	}
	if err := p.checkNotExpected(ctx); err != nil {
		t.Error(err)
	}
}

func TestSwarmNodeIsNotToldToLeaveCluster(t *testing.T) {
	t.Parallel()
	for scope, want := range map[string]bool{scopeLocal: true, scopeGlobal: false} {
		if advice := reachableAdvice(scope); strings.Contains(advice, "cluster leave") != want {
			t.Errorf("SCOPE=%s: %s", scope, advice)
		}
	}
}
