//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// resolvConfAdvice matches the command with which weft explain has the user write a resolv.conf.
var resolvConfAdvice = regexp.MustCompile(`(printf .*) >weft-resolv\.conf`)

// followResolvConfAdvice gives a running container the resolv.conf that weft explain advises, if Docker does not
// forward its query for a name to its DNS server. It reports whether that was needed. Debian 12's packages with and
// without that fault have the same version of Docker, so only a query tells them apart.
func followResolvConfAdvice(tb testing.TB, e *harness.Engine, container, name, server string) bool {
	tb.Helper()
	if !mayWithholdDNS() {
		return false
	}
	in := commandsIn(tb, e, container)
	waittest.For(tb, name+" at "+server, func() error {
		_, err := netip.ParseAddr(nslookup(in, name, server))
		return err
	})
	var advice []string
	waittest.For(tb, "Docker's answer, or advice on resolv.conf", func() error {
		if _, err := netip.ParseAddr(nslookup(in, name, "127.0.0.11")); err == nil {
			return nil
		}
		out, err := explain(tb, e, container, name+":80")
		advice = resolvConfAdvice.FindStringSubmatch(out)
		if advice == nil {
			return fmt.Errorf("%s %w", out, err)
		}
		return nil
	})
	if advice == nil {
		return false
	}
	e.Must(tb, "exec", container, "sh", "-c", advice[1]+" >/etc/resolv.conf")
	return true
}

// TestMountedResolvConfFindsNamesOnInternalNetwork follows docs/older-engines.md on a network that has no gateway to name.
func TestMountedResolvConfFindsNamesOnInternalNetwork(t *testing.T) {
	harness.OnlyNightly(t, "a mounted resolv.conf")
	t.Parallel()
	const gateway = "10.48.0.1"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	e.WeftNetwork(t, "closed", "--internal", "--subnet", "10.48.0.0/24", "--gateway", gateway, "-o", "names=*.closed.test=db")
	file := filepath.Join(e.Dir, "weft-resolv.conf")
	if err := os.WriteFile(file, []byte("nameserver 127.0.0.11\nnameserver "+gateway+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	e.Run(t, "db", "--network", "closed")
	e.Run(t, "app", "--network", "closed", "--dns", gateway, "-v", file+":/etc/resolv.conf:ro")
	e.Must(t, "restart", "app")

	app := commandsIn(t, e, "app")
	want := "(" + e.Addresses(t, "db", "closed")[0] + ")"
	for _, name := range []string{"db", "www.closed.test"} {
		waittest.For(t, "the C library's result for "+name, func() error {
			out, _ := app("busybox", "ping", "-c1", "-W1", name).CombinedOutput() // Only the lookup counts.
			if !strings.Contains(string(out), want) {
				return fmt.Errorf("%s, want %s", out, want)
			}
			return nil
		})
	}
	if out, _ := explain(t, e, "app", "www.closed.test:80"); !strings.Contains(out, "app reaches") {
		t.Errorf("weft explain ignores the mounted file: %s", out)
	}
}
