package main

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/testutil/enginetest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// The engine lists its containers only after doctor has sent a DHCP request.
func TestDoctorSearchesDHCPServersWhileItQueriesDocker(t *testing.T) {
	tiertest.OnlyAll(t, "doctor listens for 4 s")
	t.Parallel()
	ns := netnstest.New(t)
	ns.Exec("sysctl", "-qw", "net.ipv6.conf.default.disable_ipv6=1") // Without IPv6, the links send nothing of their own.
	ns.Exec("sh", "-ec", "ip link add card0 type veth peer name wire0; ip link set card0 up; ip link set wire0 up")
	waittest.Until(t, "a carrier", func() bool { return strings.Contains(ns.Exec("ip", "link", "show", "card0"), "state UP") })
	h := hoststatus.Empty()
	h.Phase = hoststatus.Serving
	h.Pools = []poolstatus.Pool{{Pool: "192.0.2.0/24", DHCP: &leases.Status{Link: "card0"}}}
	socket := filepath.Join(t.TempDir(), "s")
	serveStatus(t, socket, h)
	requested := make(chan struct{})
	engine := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/containers/json") {
			respondWithOneContainer(w, r)
			return
		}
		select {
		case <-requested:
			_, _ = io.WriteString(w, "[]")
		case <-r.Context().Done():
			t.Error("doctor has given up on Docker before it sent a DHCP request")
		}
	}))
	cmd := servetest.Command("doctor", "--json", "--socket", socket)
	cmd.Env = append(cmd.Env, "DOCKER_HOST=unix://"+engine)
	var doctor sync.WaitGroup
	defer doctor.Wait()
	var out string
	doctor.Go(func() { ns.Do(func() { _, out, _ = servetest.Run(t, cmd) }) })
	waittest.Until(t, "a DHCP request", func() bool {
		return strings.Count(ns.Exec("ip", "-j", "-s", "link", "show", "card0"), `"packets":0,`) < 2
	})
	close(requested)
	doctor.Wait()
	if !strings.Contains(out, "interface card0") {
		t.Errorf("the silent LAN is not reported:\n%s", out)
	}
}
