package main

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These timeouts of `weft explain` and `weft ping` suit the different kinds of test cases.
var (
	// longTimeouts is for cases in which every probe gets a reply or is dropped by a rule, so no timeout has to expire.
	longTimeouts = explain.Timeouts{Probe: waittest.Timeout, MTU: waittest.Timeout, Watch: waittest.Timeout}
	// silentTimeouts is for cases in which no probe gets a reply, so the default timeout expires.
	silentTimeouts = explain.Timeouts{Watch: waittest.Timeout}
	// mixedTimeouts is for cases in which only some probes get a reply. The kernel replies while it sends the probe, so 2 s are
	// generous.
	mixedTimeouts = explain.Timeouts{Probe: 2 * time.Second, MTU: 2 * time.Second}
)

// testHost is a host with the real plugin and containers, on which commands run in this process.
type testHost struct {
	*servetest.World
	t    *testing.T
	last *hoststatus.Host // last is the status to serve once the plugin has stopped.
	// timeouts are the time limits for the commands that run next.
	timeouts explain.Timeouts
}

func newTestHost(t *testing.T) *testHost {
	t.Helper()
	x := &testHost{World: servetest.NewWorld(t), t: t, timeouts: longTimeouts}
	awaitAdminSocket(t, x.Plugin)
	return x
}

// listen makes a container listen on a TCP address, or on a UDP address with "udp ADDRESS".
func (x *testHost) listen(name, at string) {
	x.t.Helper()
	var l io.Closer
	x.NS[name].Do(func() {
		var err error
		if udp, ok := strings.CutPrefix(at, "udp "); ok {
			l, err = net.ListenPacket("udp4", udp)
		} else {
			l, err = net.Listen("tcp4", at)
		}
		if err != nil {
			x.t.Fatal(err)
		}
	})
	x.t.Cleanup(func() { _ = l.Close() })
}

// explain runs `weft explain` on the host.
func (x *testHost) explain(words ...string) (string, int) {
	x.t.Helper()
	return x.command(append([]string{"explain"}, words...)...)
}

func (x *testHost) command(words ...string) (string, int) {
	x.t.Helper()
	p := testProgram(x.t, map[string]string{"DOCKER_HOST": "unix://" + x.EngineSocket})
	p.explainTimeouts = x.timeouts
	code, out, errs := runProgram(x.t, p, append(words, "--state", x.StateDir)...)
	return errs + out, code
}

// replacePluginWithFake kills the plugin, which would repair what the test breaks. A fake serves the plugin's last status
// and policies instead.
func (x *testHost) replacePluginWithFake() {
	x.t.Helper()
	socket := filepath.Join(x.StateDir, daemon.AdminSocket)
	last := statusOf(x.t, x.Plugin)
	policies, err := fetchPolicies(x.t.Context(), socket)
	if err != nil {
		x.t.Fatal(err)
	}
	x.Kill()
	if err := os.Remove(socket); err != nil {
		x.t.Fatal(err)
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		x.t.Fatal(err)
	}
	x.last = &last
	fake := http.NewServeMux()
	fake.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(x.last) })
	fake.HandleFunc(admin.PathPolicy, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(policies) })
	srv := httptest.NewUnstartedServer(fake)
	srv.Listener = l
	srv.Start()
	x.t.Cleanup(srv.Close)
}
