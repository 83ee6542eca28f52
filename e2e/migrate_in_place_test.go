//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const projectWithBackupJob = `# A job runs the backup with -f.
x-server: &server
  image: %q

services:
  db: *server
  app:
    <<: *server
    depends_on: [db]
  backup:
    <<: *server
    profiles: [tools]
    depends_on: [db]
`

func TestMigrateInPlaceWorksWithDashFAndRestoresTheFile(t *testing.T) {
	t.Parallel()
	p := newComposeProject(t)
	original := fmt.Sprintf(projectWithBackupJob, harness.Image)
	p.write(t, "compose.yaml", original)
	p.compose(t, "up", "-d")
	before := p.containers(t)
	text := func() string { return p.e.Net(t, "cat", p.dir+"/compose.yaml") }
	check := func(driver string) {
		t.Helper()
		if got := p.containers(t); got != before {
			t.Fatalf("containers:\n%s\nwant:\n%s", got, before)
		}
		if got := p.e.Must(t, "network", "inspect", "-f", "{{.Driver}}", "shop_default"); got != driver {
			t.Fatalf("driver %s, want %s", got, driver)
		}
		if got, err := p.try("ls", "-A"); got != "compose.yaml\n" {
			t.Fatalf("files %q, %v", got, err)
		}
		if got, err := p.try("cat", "compose.yaml"); driver == "bridge" && got != original {
			t.Fatalf("compose.yaml is %q, %v; want %q", got, err, original)
		}
	}

	p.migrate(t, "--in-place", "+ networks: # added by weft migrate", "add --yes", "exit status 1")
	check("bridge")
	p.interfering(t, killWeft).migrate(t, "--in-place --yes", "+ docker network rm")
	p.migrate(t, "--in-place --yes", "did not finish", "resolve as before: app, db\n", "<nil>")

	p.compose(t, "-f", p.dir+"/compose.yaml", "run", "-d", "--name", "job", "backup")
	p.e.Must(t, "rm", "-f", "job")
	check(harness.Driver)
	p.compose(t, "-f", p.dir+"/compose.yaml", "up", "-d")
	p.migrate(t, "", "uses weft already", "<nil>")

	const later = "x-later: edit\n"
	p.write(t, "compose.yaml", strings.TrimSpace(text())+"\n"+later)
	original += later
	p.migrate(t, "--undo --yes", "- networks:", "resolve as before: app, db\n", "<nil>")
	check("bridge")

	if harness.Nightly(t.Name() + ": from the override, a killed undo, rollbacks, and pasted lines") {
		p.migrate(t, "--yes", "<nil>")
		ids := p.e.Must(t, "ps", "-q")
		p.migrate(t, "--in-place --yes", "+ rm compose.override.yaml", "<nil>")
		p.compose(t, "-f", "compose.yaml", "up", "-d")
		if p.e.Must(t, "ps", "-q") != ids {
			t.Error("going over from the override recreated containers")
		}
		check(harness.Driver)
		p.interfering(t, killWeft).migrate(t, "--undo --yes", "+ docker network rm")
		p.migrate(t, "--undo --yes", "did not finish", "<nil>")
		check("bridge")

		p.failingOnWeft(t).migrate(t, "--in-place --yes", "# restore compose.yaml", "exit status 1")
		check("bridge")
		p.interfering(t, killWeft).migrate(t, "--in-place --yes", "+ docker network rm")
		p.failingOnWeft(t).migrate(t, "--in-place --yes", "did not finish", "# restore compose.yaml", "exit status 1")
		check("bridge")

		valid := original
		p.write(t, "compose.yaml", valid+"networks: {\n  }\n")
		out, _ := p.try(harness.Suite.Weft, "migrate", "--in-place", "--yes")
		_, advice, _ := strings.Cut(out, "Merge these lines")
		for line := range strings.Lines(advice) {
			if pasted, found := strings.CutPrefix(line, "    "); found {
				valid += pasted
			}
		}
		p.write(t, "compose.yaml", valid)
		p.migrate(t, "--in-place --yes", "<nil>")
		check(harness.Driver)
		p.migrate(t, "--undo", "which your own lines name", "exit status 1")
		if strings.Contains(text(), "weft migrate") {
			t.Errorf("the lines to paste were incomplete: %s", out)
		}
	}
	p.compose(t, "down")
}
