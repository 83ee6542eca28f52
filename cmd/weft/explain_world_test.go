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

	"github.com/weftnet/weft/internal/explain"
	"github.com/weftnet/weft/internal/overview"
	"github.com/weftnet/weft/internal/servetest"
	"github.com/weftnet/weft/internal/waittest"
)

// The time limits of weft explain and weft ping, by what a question expects.
var (
	// patient is for questions in which every probe is answered, or dropped by a rule: no limit has to expire.
	patient = explain.Timeouts{Probe: waittest.Timeout, MTU: waittest.Timeout, Watch: waittest.Timeout}
	// silent is for those in which no probe is answered: the default limit expires.
	silent = explain.Timeouts{Watch: waittest.Timeout}
	// mixed is for those in which only some are. The kernel answers while it sends the probe, so the limit is generous.
	mixed = explain.Timeouts{Probe: 2 * time.Second, MTU: 2 * time.Second}
)

// explained is a host with the real plugin and containers, on which commands run in this process.
type explained struct {
	*servetest.World
	t    *testing.T
	last *overview.Host // the status to serve once the plugin has stopped
	// timeouts are those of the next commands.
	timeouts explain.Timeouts
}

func newExplained(t *testing.T) *explained {
	t.Helper()
	x := &explained{World: servetest.NewWorld(t), t: t, timeouts: patient}
	awaitAdminSocket(t, x.Plugin)
	return x
}

// listen makes a container listen on a TCP address, or on a UDP address with "udp ADDRESS".
func (x *explained) listen(name, at string) {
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

// explain runs the command on the host.
func (x *explained) explain(words ...string) (string, int) {
	x.t.Helper()
	return x.command(append([]string{"explain"}, words...)...)
}

func (x *explained) command(words ...string) (string, int) {
	x.t.Helper()
	p := testProgram(x.t, map[string]string{"DOCKER_HOST": "unix://" + x.EngineSocket})
	p.explainTimeouts = x.timeouts
	code, out, errs := runProgram(x.t, p, append(words, "--state", x.StateDir)...)
	return errs + out, code
}

// freeze ends the plugin, which would repair what the test breaks. Its last status is served instead.
func (x *explained) freeze() {
	x.t.Helper()
	socket := filepath.Join(x.StateDir, adminSocket)
	last := x.Status(x.t)
	x.Kill()
	if err := os.Remove(socket); err != nil {
		x.t.Fatal(err)
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		x.t.Fatal(err)
	}
	x.last = &last
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(x.last) }))
	srv.Listener = l
	srv.Start()
	x.t.Cleanup(srv.Close)
}
