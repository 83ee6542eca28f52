package engine

import (
	"net/http"
	"sync/atomic"
	"testing"
)

func TestEnableIsRepeatedOnlyAfterLateUnmount(t *testing.T) {
	// The message was recorded from Docker 29.6.0, and its path shortened.
	const lateUnmount = "error setting up propagated mount dir: remount /plugins/214e/propagated-mount, flags: 0x104000: invalid argument"
	for name, c := range map[string]struct {
		failures    []string
		wantCalls   int
		wantEnabled bool
	}{
		"no failure":        {wantCalls: 1, wantEnabled: true},
		"late unmount":      {failures: []string{lateUnmount}, wantCalls: 2, wantEnabled: true},
		"mount never works": {failures: []string{lateUnmount, lateUnmount}, wantCalls: 2},
		"another failure":   {failures: []string{"dial unix weft.sock: no such file or directory"}, wantCalls: 1},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			socket := serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodPost { // The client asks for the API version first.
					return
				}
				if n := int(calls.Add(1)); n <= len(c.failures) {
					http.Error(w, `{"message":"`+c.failures[n-1]+`"}`, http.StatusInternalServerError)
				}
			})
			plugin := Managed{Name: "weft:latest", client: &http.Client{Transport: newTransport(socket)}}

			err := plugin.Enable(t.Context())
			if enabled := err == nil; enabled != c.wantEnabled || int(calls.Load()) != c.wantCalls {
				t.Errorf("got %v after %d calls, want enabled=%v after %d", err, calls.Load(), c.wantEnabled, c.wantCalls)
			}
		})
	}
}
