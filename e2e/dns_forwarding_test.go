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
	if harness.Suite.Version.Major >= 26 {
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

// TestMountedResolvConfFindsContainersAndOnlyAllowedNames follows docs/older-engines.md on a network with egress_allow.
//
//tier:older-engines Docker forwards no DNS queries of a container without a gateway
func TestMountedResolvConfFindsContainersAndOnlyAllowedNames(t *testing.T) {
	t.Parallel()
	const site = "93.184.215.14"
	e := harness.NewEngine(t, nil)
	siteDNS(t, e, "--address=/allowed.example/other.example/"+site)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "sandbox", "-o", "egress_allow=allowed.example")
	file := filepath.Join(e.Dir, "weft-resolv.conf")
	if err := os.WriteFile(file, []byte("nameserver 127.0.0.11\nnameserver 1.1.1.1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	e.Run(t, "db", "--network", "sandbox")
	e.Run(t, "app", "--network", "sandbox", "--dns", "1.1.1.1", "-v", file+":/etc/resolv.conf:ro")
	e.Must(t, "restart", "app")

	app := commandsIn(t, e, "app")
	for name, want := range map[string]string{
		"db":              "(" + e.Addresses(t, "db", "sandbox")[0] + ")",
		"allowed.example": "(" + site + ")",
		"other.example":   "bad address",
	} {
		waittest.For(t, "the C library's result for "+name, func() error {
			out, _ := app("busybox", "ping", "-c1", "-W1", name).CombinedOutput() // Only the lookup counts.
			if !strings.Contains(string(out), want) {
				return fmt.Errorf("%s, want %s", out, want)
			}
			return nil
		})
	}
	if out, _ := explain(t, e, "app", "allowed.example:443"); !strings.Contains(out, "app reaches allowed.example:443") {
		t.Errorf("weft explain ignores the mounted file: %s", out)
	}
}
