package settings

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/enginetest"
)

func TestRestartKeepsProofOnlyIfEngineHasTheDriver(t *testing.T) {
	for refusal, wantProof := range map[string]bool{
		"Ingress network can only be global scope network":        true,
		"could not resolve driver weft:latest in registry":        false,
		"cannot downgrade network scope for weft:latest networks": false,
		"authorization denied":                                    false,
	} {
		handle := func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				w.WriteHeader(http.StatusForbidden)
			}
			_, _ = fmt.Fprintf(w, `{"message":%q}`, refusal)
		}
		server := &httptest.Server{Listener: listen(t), Config: &http.Server{Handler: http.HandlerFunc(handle)}}
		server.Start()
		t.Cleanup(server.Close)
		plugin, err := engine.NewClient(server.Listener.Addr().String()).Manage(t.Context(), "weft")
		must(t, err)
		plugin.Dir = t.TempDir()
		must(t, os.Mkdir(filepath.Dir(proofPath(plugin)), 0o700))
		must(t, os.WriteFile(proofPath(plugin), nil, 0o600))
		must(t, discardDoubtfulProof(t.Context(), plugin))
		if hasProof := !lacksProof(plugin); hasProof != wantProof {
			t.Errorf("%s: has a proof: %t", refusal, hasProof)
		}
	}
}

// The status may come from another version of the plugin, so the test spells it out.
func TestStatusTellsWhetherPluginDeclinedToRegister(t *testing.T) {
	for status, want := range map[string]bool{`{"registrationKept":true}`: true, `{}`: false} {
		socket := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprint(w, status)
		}))
		plugin := &engine.Managed{Dir: t.TempDir()}
		must(t, os.Mkdir(filepath.Dir(AdminSocket(plugin)), 0o700))
		must(t, os.Symlink(socket, AdminSocket(plugin)))
		if got := (Host{}).declinedToRegister(t.Context(), plugin); got != want {
			t.Errorf("%s: got %t, want %t", status, got, want)
		}
	}
}
