package main

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/enginetest"
)

const slowNetworkID = "db0123456789abcdef"

// serveStartingPlugin serves a plugin with one network, which is still recovering during its first two requests.
func serveStartingPlugin(t *testing.T) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	l, err := plugin.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int32
	starting := func() bool { return requests.Add(1) <= 2 }
	calls := map[string]admin.Call{
		admin.PathStatus: func(context.Context, []byte) (any, error) {
			h := hoststatus.Empty()
			if !starting() {
				h.Phase = hoststatus.Serving
				h.Networks = []status.Network{{ID: slowNetworkID}}
			}
			return h, nil
		},
		admin.PathPolicy: func(context.Context, []byte) (any, error) {
			if starting() {
				return nil, admin.ErrStarting
			}
			return []matrix.Network{{ID: slowNetworkID}}, nil
		},
		admin.PathAntispoof: func(context.Context, []byte) (any, error) { return struct{}{}, nil },
	}
	log, _ := test.NewNullLogger()
	var serving sync.WaitGroup
	serving.Go(func() { _ = admin.Serve(t.Context(), l, calls, log) })
	t.Cleanup(serving.Wait)
	return socket
}

func TestCommandsSayThatDockerIsSlow(t *testing.T) {
	t.Parallel()
	hanging := enginetest.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	for command, want := range map[string]int{
		"policy set shop - SOCKET":                 1,
		"policy set db - SOCKET":                   1,
		"policy set db0123456789 - SOCKET":         0,
		"policy show shop SOCKET":                  1,
		"policy test web db SOCKET":                1,
		"network antispoof shop on SOCKET":         1,
		"network antispoof db0123456789 on SOCKET": 0,
		"test shop SOCKET":                         1,
		"drain --all SOCKET":                       0,
		"status SOCKET":                            0,
		"status --filter network=shop SOCKET":      1,
		"status":                                   1,
		"set":                                      1,
		"network create shop":                      1,
		"dns":                                      0,
	} {
		p := testProgram(t, map[string]string{"DOCKER_HOST": "unix://" + hanging})
		p.superuser = true
		p.nameTimeout = time.Millisecond
		p.in = strings.NewReader("policy=closed\n")
		args := strings.Fields(strings.Replace(command, "SOCKET", "--socket "+serveStartingPlugin(t), 1))
		if code, _, errs := runProgram(t, p, args...); code != want || !strings.Contains(errs, "Docker is slow") {
			t.Errorf("weft %s: exit code %d, want %d: %s", command, code, want, errs)
		}
	}
}

func TestPolicySetWaitsForSlowDocker(t *testing.T) {
	t.Parallel()
	delayOnce := sync.OnceFunc(func() { time.Sleep(engineNameTimeout + time.Second) })
	slow := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "networks":
			delayOnce()
			_, _ = fmt.Fprintf(w, `[{"Id":%q,"Name":"shop"}]`, slowNetworkID)
		case "json":
			_, _ = fmt.Fprint(w, "[]")
		default:
			_, _ = fmt.Fprint(w, "{}")
		}
	}))
	p := testProgram(t, map[string]string{"DOCKER_HOST": "unix://" + slow})
	p.nameTimeout = 0
	p.in = strings.NewReader("policy=closed\n")
	if code, _, errs := runProgram(t, p, "policy", "set", "shop", "-", "--socket", serveStartingPlugin(t)); code != 0 {
		t.Errorf("exit code %d: %s", code, errs)
	}
}
