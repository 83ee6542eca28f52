package engine

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/enginetest"
)

func TestInspectTellsMissingObjectsFromFailures(t *testing.T) {
	client := NewClient(enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.53")
		switch r.URL.Path {
		case "/_ping", "/v1.51/_ping":
		case "/v1.51/containers/web/json": // Later versions lack the chosen MAC address.
			_, _ = fmt.Fprint(w, `{"Id":"1"}`)
		case "/v1.51/containers/gone/json":
			http.NotFound(w, r)
		default:
			http.Error(w, `{"message":"multiple IDs found"}`, http.StatusInternalServerError)
		}
	})))
	var list []struct{ ID string }
	unknown := []string{"gone", "", ".", ".."}
	missing, err := client.Inspect(t.Context(), Containers, append([]string{"web", "/web"}, unknown...), &list)
	if err != nil || fmt.Sprint(list) != "[{1} {1}]" || !slices.Equal(missing, unknown) {
		t.Errorf("got %v, without %q: %v", list, missing, err)
	}
	_, err = client.Inspect(t.Context(), Containers, []string{"a"}, &list)
	if !strings.Contains(fmt.Sprint(err), "multiple IDs found") {
		t.Errorf("got %v, want the engine's message", err)
	}
}
