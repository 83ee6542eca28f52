//go:build e2e

package daemon

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestHandoverAcrossReleases upgrades two hosts and their address server one by one, from the last release without
// handover, and then goes back.
func TestHandoverAcrossReleases(t *testing.T) {
	t.Parallel()
	const release = "345d24dc"
	oldPlugin, oldServer := releasetest.Build(t, release), releasetest.AddressServer(t, release)
	site := t.TempDir()
	newServer := filepath.Join(site, "weft-ipam")
	if out, err := exec.Command("make", "-C", "../..", "weft-ipam", "IPAM="+newServer).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const plan = `{"networks": [{"name": "lab", "subnet": "10.88.0.0/24", "gateway": "10.88.0.1"}]}`
	if err := os.WriteFile(filepath.Join(site, "plan.json"), []byte(plan), 0o600); err != nil {
		t.Fatal(err)
	}

	stopServer := startAddressServer(t, oldServer, site)
	a := newServedHost(t, oldPlugin, site, 2)
	a.shows("spare addresses: 2") // 10.88.0.2 and 10.88.0.3
	a.requests("10.88.0.9", "10.88.0.9/24")
	a.releases("10.88.0.9")
	b := newServedHost(t, servetest.Program, site, 0)
	b.requests("10.88.0.2", "is not free")

	stopServer()
	stopServer = startAddressServer(t, newServer, site)
	b.requests("10.88.0.2", "try again when a current weft runs there")

	a.serve(servetest.Program)
	a.shows("10.88.0.9 is held for --ip")
	b.requests("10.88.0.2", "10.88.0.2/24")
	b.requests("10.88.0.9", "`weft address forget 10.88.0.9` there")

	// The earlier release starts on a host with a held address, and gets a spare by repeating its request.
	b.releases("10.88.0.2")
	b.serve(oldPlugin)
	b.requests("10.88.0.2", "10.88.0.2/24")
	b.requests("10.88.0.3", "10.88.0.3/24")

	stopServer()
	startAddressServer(t, oldServer, site)
	a.requests("10.88.0.10", "10.88.0.10/24")
	a.requests("10.88.0.3", "is not free")
}

// startAddressServer runs weft-ipam with its plan and its socket in dir.
func startAddressServer(t *testing.T, program, dir string) (stop func()) {
	t.Helper()
	socket := filepath.Join(dir, "s")
	cmd := exec.Command(program, "file", filepath.Join(dir, "plan.json"), "--listen", "unix:"+socket)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() { // Both calls fail only if the process has ended.
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	}
	t.Cleanup(stop)
	waittest.For(t, "weft-ipam listens", func() error {
		c, err := net.Dial("unix", socket)
		if err != nil {
			return err
		}
		return c.Close()
	})
	return stop
}

// servedHost is a host with one network from an address server.
type servedHost struct {
	*servetest.Plugin
	t   *testing.T
	ns  *netnstest.NS
	dir string
}

const servedPool = "server=s,10.88.0.0/24"

func newServedHost(t *testing.T, program, site string, spares int) *servedHost {
	t.Helper()
	h := &servedHost{t: t, ns: netnstest.New(t), dir: t.TempDir()}
	if err := os.Symlink(filepath.Join(site, "s"), filepath.Join(h.dir, "s")); err != nil {
		t.Fatal(err)
	}
	h.serve(program)
	h.Must(t, "IpamDriver.RequestPool",
		fmt.Sprintf(`{"AddressSpace":"weft-local","Options":{"server":"unix:s","server.network":"lab","server.spare":"%d"}}`, spares))
	h.Must(t, "NetworkDriver.CreateNetwork",
		fmt.Sprintf(`{"NetworkID":%q,"Options":{},"IPv4Data":[{"Pool":"10.88.0.0/24","Gateway":"10.88.0.1/24"}]}`, servetest.HexID("lab")))
	return h
}

// serve stops the running release, and starts the given one.
func (h *servedHost) serve(program string) {
	h.t.Helper()
	if h.Plugin != nil {
		h.Stop(h.t)
	}
	cmd := exec.Command(program, "serve", "--socket", h.dir+"/p.sock", "--state", h.dir)
	h.ns.Do(func() { h.Plugin = servetest.StartCommand(h.t, h.dir, cmd) })
	h.AwaitServing(h.t)
}

// requests repeats the request for an address until the answer contains want.
func (h *servedHost) requests(address, want string) {
	h.t.Helper()
	waittest.For(h.t, want, func() error {
		_, answer := h.Call(h.t, "IpamDriver.RequestAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, servedPool, address))
		if got := fmt.Sprint(answer); !strings.Contains(got, want) {
			return errors.New(got)
		}
		return nil
	})
}

func (h *servedHost) releases(address string) {
	h.t.Helper()
	h.Must(h.t, "IpamDriver.ReleaseAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, servedPool, address))
}

// shows waits until `weft status pools` contains want.
func (h *servedHost) shows(want string) {
	h.t.Helper()
	waittest.For(h.t, want, func() error {
		if _, out, errs := h.Weft(h.t, "status", "pools"); !strings.Contains(out, want) {
			return errors.New(out + errs)
		}
		return nil
	})
}
