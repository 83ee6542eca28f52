//go:build e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

func TestPsAndPageShowNamesAndPorts(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket(), "METRICS=:9793")
	w := parity.NewWorld(t, e, harness.Driver)
	e.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.201.0.0/24", "shop")
	e.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.202.0.0/24", "-o", "egress=engine", "edge")
	e.Run(t, "web", "--network", "shop", "-p", "8080:80")
	e.Run(t, "proxy", "--network", "edge", "-p", "8081:80")
	e.Must(t, "create", "--name", "idle", harness.Image)

	out := says(w, "ps", "error: <nil>")
	for _, line := range []string{`\nweb .* shop +10.201.0.\d+ +0.0.0.0:8080->80/tcp`, `\nproxy .* edge +10.202.0.\d+ +0.0.0.0:8081->80/tcp`} {
		if !regexp.MustCompile(line).MatchString(out) {
			t.Errorf("no line matches %s:\n%s", line, out)
		}
	}
	if strings.Contains(out, "idle") {
		t.Errorf("a stopped container is listed without -a:\n%s", out)
	}
	says(w, "ps -a --json", `"name": "idle"`)

	awaitPageData(t, e, `"name":"shop"`, `"name":"web"`, "8080→80", "8081→80", "out through Docker")
}
