package daemon

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/engine"
)

func TestSilentEngineDelaysOnlyOneErrorBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const text = "network aaaaaaaaaaaa"
		names := errorNames{query: func(ctx context.Context) (*engine.Engine, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		check := func(ctx context.Context, when, want string, wait time.Duration) {
			start := time.Now()
			if got := names.replace(ctx, text); got != want || time.Since(start) != wait {
				t.Errorf("%s: %q after %v, want %q after %v", when, got, time.Since(start), want, wait)
			}
		}
		late, cancel := context.WithTimeout(t.Context(), errorNamesTimeout)
		defer cancel()
		check(late, "near the deadline", text, 0)

		go check(t.Context(), "the first query", text, errorNamesTimeout)
		synctest.Wait()
		check(t.Context(), "during that query", text, 0)
		time.Sleep(2 * errorNamesTimeout)
		check(t.Context(), "after its failure", text, 0)

		time.Sleep(errorNamesPause)
		names.query = func(context.Context) (*engine.Engine, error) {
			return &engine.Engine{Networks: []engine.Network{{ID: "aaaaaaaaaaaaaaaa", Name: "blue"}}}, nil
		}
		check(t.Context(), "after the pause", "network blue", 0)
	})
}
