package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weftnet/weft/internal/ipamapi"
)

func TestInfobloxPasswordIsReadAgainAfterRejectedLogin(t *testing.T) {
	t.Parallel()
	var password atomic.Value
	var failures atomic.Int32
	grid := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, given, _ := r.BasicAuth(); given != password.Load() {
			failures.Add(1)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		// This object passes for a view, for an attribute's definition and for a network.
		_, _ = io.WriteString(w, `{"result": [{"name": "default", "type": "STRING", "flags": "V", "network": "10.0.0.0/24", "network_view": "default"}]}`)
	}))
	defer grid.Close()
	env := map[string]string{"INFOBLOX_USERNAME": "weft", "INFOBLOX_PASSWORD_FILE": filepath.Join(t.TempDir(), "password")}
	save := func(text string) {
		if err := os.WriteFile(env["INFOBLOX_PASSWORD_FILE"], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	password.Store("old")
	save("old\n")
	b, err := infobloxBackend().open(t.Context(), []string{grid.URL}, func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}

	password.Store("new")
	q := ipamapi.Request{Host: "a", Network: "10.0.0.0/24@default"}
	for range 10 {
		_, err = b.List(t.Context(), q)
	}
	if failures.Load() != 1 || err == nil || !strings.Contains(err.Error(), "correct the password in weft-ipam's file") {
		t.Errorf("ten calls made %d failed logins, and the last got %v; want one, and the remedy", failures.Load(), err)
	}
	save("new\r\n")
	if _, err := b.List(t.Context(), q); err != nil {
		t.Errorf("with the corrected file: %v", err)
	}
}
