//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// checkComposeAdvice pastes the YAML that explain advises into a Compose file, and runs the command that it names.
func checkComposeAdvice(t *testing.T, e *harness.Engine) {
	t.Helper()
	const project = `# Needs Compose 2.27.1 or later.
services:
  web: {image: "nginx:alpine"}
networks:
  default:
    driver: weft:latest
    ipam: {driver: "weft:latest", config: [{subnet: 10.49.0.0/24}]}
`
	file := filepath.Join(e.Dir, "advice.yaml")
	compose := func(line, args string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(project+"    "+line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := e.Compose(file, "advice", strings.Fields(args)...); err != nil {
			t.Fatal(err)
		}
	}
	const client = "[" + harness.Client6 + "]:7000"
	compose("", "up -d")
	advice := explainSays(t, e, "web", client, "`enable_ipv6: true`")
	line := strings.Split(advice, "`")[1]
	_, args, _ := strings.Cut(advice, " -p advice ")
	compose(line, args)
	explainSays(t, e, "web", client, "reaches", "<nil>")
	compose(line, "down")
	e.CheckClean(t)
}
