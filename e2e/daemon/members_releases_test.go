//go:build e2e

package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// tokenHost is a host of any release that joins by token.
type tokenHost struct {
	*servetest.Plugin
	t   *testing.T
	ns  *netnstest.NS
	dir string
}

// newTokenHost returns the host 192.0.2.n on the bridge br0.
func newTokenHost(t *testing.T, lan *netnstest.NS, n int) *tokenHost {
	t.Helper()
	h := &tokenHost{t: t, ns: netnstest.New(t), dir: t.TempDir()}
	lan.Exec("sh", "-ec", fmt.Sprintf("ip link add h%[1]d type veth peer name p%[1]d; ip link set h%[1]d master br0 up", n))
	h.ns.Take(fmt.Sprintf("p%d", n), "eth0", netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", n)))
	return h
}

// serve stops the running release, and starts the given one under a host name.
func (h *tokenHost) serve(name, program string, settings ...string) {
	h.t.Helper()
	if h.Plugin != nil {
		h.Stop(h.t)
	}
	cmd := exec.Command("unshare", "--uts", "sh", "-ec", `echo "$0" >/proc/sys/kernel/hostname; exec "$@"`, name,
		program, "serve", "--socket", h.dir+"/p.sock", "--state", h.dir, "--underlay", "eth0")
	cmd.Env = servetest.Env(settings...)
	h.ns.Do(func() { h.Plugin = servetest.StartCommand(h.t, h.dir, cmd) })
	h.AwaitServing(h.t)
}

// says repeats a command until it succeeds, checks that it prints want, and returns its standard output.
func (h *tokenHost) says(command, want string) string {
	h.t.Helper()
	var code int
	var out, errs string
	waittest.For(h.t, command, func() error {
		code, out, errs = h.Weft(h.t, strings.Fields(command)...)
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	if !strings.Contains(out+errs, want) {
		h.t.Fatalf("weft %s: got %q, want %q", command, out+errs, want)
	}
	return strings.TrimSpace(out)
}

// grants repeats a call of the IPAM until it succeeds.
func (h *tokenHost) grants(method, body string) {
	h.t.Helper()
	waittest.For(h.t, method+body, func() error {
		status, answer := h.Call(h.t, "IpamDriver."+method, body)
		if status != 200 || answer["Err"] != nil || answer["Error"] != nil {
			return fmt.Errorf("%v", answer)
		}
		return nil
	})
}

//tier:essential a shared space with the last release
func TestHostGetsItsShareFromEarlierRelease(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, getShareFromRelease, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func getShareFromRelease(t *testing.T, commit string) {
	t.Helper()
	earlier := releasetest.Build(t, commit)
	lan := netnstest.Enter(t)
	lan.Exec("sh", "-ec", "ip link add br0 type bridge; ip link set br0 up")
	old, current := newTokenHost(t, lan, 1), newTokenHost(t, lan, 2)
	old.serve("old", earlier)
	current.serve("current", servetest.Program, old.says("cluster token", "JOIN="))
	const address = `{"PoolID":"blocks=blue,10.44.0.0/24"}`
	for _, h := range []*tokenHost{old, current} {
		h.grants("RequestPool", `{"AddressSpace":"weft-local","Pool":"10.44.0.0/24","Options":{"space":"blue"}}`)
		h.grants("RequestAddress", address)
	}
	old.Kill()
	const share = 64
	for range share - 1 {
		current.grants("RequestAddress", address)
	}
}
