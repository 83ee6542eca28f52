//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestPsAndPageShowNamesAndPorts(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t, "engine.source="+e.socket(), "METRICS=:9793")
	w := newWorld(t, e, ours)
	e.must(t, "network", "create", "-d", ours, "--subnet", "10.201.0.0/24", "shop")
	e.must(t, "network", "create", "-d", ours, "--subnet", "10.202.0.0/24", "-o", "egress=engine", "edge")
	e.run(t, "web", "--network", "shop", "-p", "8080:80")
	e.run(t, "proxy", "--network", "edge", "-p", "8081:80")
	e.must(t, "create", "--name", "idle", image)

	out := w.says("ps", "error: <nil>")
	for _, line := range []string{`\nweb .* shop +10.201.0.\d+ +0.0.0.0:8080->80/tcp`, `\nproxy .* edge +10.202.0.\d+ +0.0.0.0:8081->80/tcp`} {
		if !regexp.MustCompile(line).MatchString(out) {
			t.Errorf("no line matches %s:\n%s", line, out)
		}
	}
	if strings.Contains(out, "idle") {
		t.Errorf("a stopped container is listed without -a:\n%s", out)
	}
	w.says("ps -a --json", `"name": "idle"`)

	waittest.For(t, "the page has names and ports", func() error {
		data, err := output(e.inNet("busybox", "wget", "-Y", "off", "-qO-", "http://127.0.0.1:9793/data"))
		if err != nil {
			return err
		}
		for _, want := range []string{`"name":"shop"`, `"name":"web"`, "8080→80", "8081→80", "out through Docker"} {
			if !strings.Contains(data, want) {
				return fmt.Errorf("no %s in %s", want, data)
			}
		}
		return nil
	})
}
