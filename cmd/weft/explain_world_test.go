package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/overview"
	"github.com/weftnet/weft/internal/servetest"
)

// explained is a host with the real plugin and containers, on which commands run in this process.
type explained struct {
	*servetest.World
	t    *testing.T
	last *overview.Host // the status to serve once the plugin has stopped
}

func newExplained(t *testing.T) *explained {
	t.Helper()
	return &explained{World: servetest.NewWorld(t), t: t}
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
	var out bytes.Buffer
	code := run(x.t.Context(), append(words, "--state", x.StateDir), program{out: &out, err: &out, env: func(name string) string {
		if name == "DOCKER_HOST" {
			return "unix://" + x.EngineSocket
		}
		return ""
	}})
	return out.String(), code
}

// freeze ends the plugin, which would repair what the test breaks. Its last status is served instead.
func (x *explained) freeze() {
	x.t.Helper()
	socket := filepath.Join(x.StateDir, adminSocket)
	last := x.Status(x.t)
	_ = x.Process.Kill()
	<-x.Ended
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
