package nft

import (
	"context"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// breaking is a context that closes the firewall's socket when its error is queried the n-th time.
// The firewall queries it before each transaction.
type breaking struct {
	context.Context
	f    *Firewall
	left int
}

func (c *breaking) Err() error {
	if c.left--; c.left == 0 && c.f.conn != nil {
		_ = c.f.sock.Close()
	}
	return c.Context.Err()
}

// TestFirewallSocketBreaks: if the socket breaks, that call or the next one opens another and
// completes the request.
func TestFirewallSocketBreaks(t *testing.T) {
	f, _ := newFirewall(t)
	els := sample()
	mustAdd(t, f, els...)
	for n := 1; ; n++ {
		ctx := &breaking{t.Context(), f, n}
		if err := f.Remove(ctx, els); err != nil {
			mustRemove(t, f, els)
		}
		wantOwned(t, f, nil)
		if _, err := f.Add(ctx, els); err != nil {
			mustAdd(t, f, els...)
		}
		wantOwned(t, f, els)
		if ctx.left > 0 {
			if n < 2 {
				t.Error("no transaction was broken")
			}
			return
		}
	}
}

func mustRemove(tb testing.TB, f *Firewall, els []datapath.Element) {
	tb.Helper()
	if err := f.Remove(tb.Context(), els); err != nil {
		tb.Fatal(err)
	}
}
