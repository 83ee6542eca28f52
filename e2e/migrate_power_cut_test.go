//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// serviceWithVolume has an anonymous volume, which only its container refers to.
const serviceWithVolume = `services:
  db:
    image: ` + harness.Image + `
    container_name: db
    hostname: db
    restart: always
    volumes: [/data]
`

// cutProject is a project with the container db, on a host whose power cuts lose unwritten data.
type cutProject struct {
	composeProject
	target string // the address and port at which the LAN reaches db
}

func newCutProject(t *testing.T) cutProject {
	t.Helper()
	e := harness.NewEngineWith(t, nil, harness.OnDisks)
	e.InstallPlugin(t)
	return cutProject{composeProject: composeProjectOn(t, e, filepath.Join(filepath.Base(e.Home()), "shop"))}
}

func newCutProjectOnBridge(t *testing.T) cutProject {
	t.Helper()
	p := newCutProject(t)
	p.write(t, "compose.yaml", serviceWithVolume+"    ports: [\"8080:80\"]\n")
	p.compose(t, "up", "-d")
	p.target = harness.Host4 + ":8080"
	return p
}

// outcome describes what a command leaves: containers, volumes, drivers, fixed addresses, pins and files.
func (p cutProject) outcome(t *testing.T) string {
	t.Helper()
	const fixed = `{{range .NetworkSettings.Networks}}{{with .IPAMConfig}}{{.IPv4Address}}{{end}}{{end}}`
	lines := []string{
		p.containers(t),
		p.e.Must(t, "inspect", "-f", fixed, "db"),
		p.e.Must(t, "network", "ls", "--format", "{{.Name}} {{.Driver}}"),
	}
	pools, err := p.e.Weft(t, "status", "pools")
	if err != nil {
		t.Fatal(err)
	}
	lines = append(lines, fmt.Sprint("pinned: ", strings.Contains(strings.ToLower(pools), "pinned")))
	state := filepath.Join(p.e.Data(), "plugins", p.e.PluginID(t), "propagated-mount")
	for _, dir := range []string{p.dir, filepath.Join(state, "compose-projects")} {
		files, _ := os.ReadDir(dir) // Each command creates only its own directory.
		for _, f := range files {
			text, err := os.ReadFile(filepath.Join(dir, f.Name()))
			if err != nil {
				t.Fatal(err)
			}
			lines = append(lines, f.Name(), string(text))
		}
	}
	return strings.Join(lines, "\n")
}

// checkBootFrom boots the host from a power cut in a command of weft. It must get the outcome of the uninterrupted
// command: by itself if that had ended, and otherwise after a repetition.
func (p cutProject) checkBootFrom(t *testing.T, cut harness.PowerCut, command []string, want string) {
	t.Helper()
	t.Logf("%v: power cut after %s", command[1:], cut.After)
	p.e.BootFrom(t, cut)
	cut.Discard()
	p.e.WaitPlugin(t)
	if !cut.Reported {
		if out, err := p.try(command...); err != nil {
			t.Errorf("the repetition: %v\n%s", err, out)
			return
		}
	}
	if got := p.outcome(t); got != want {
		t.Errorf("after the power cut:\n%s\nwithout it:\n%s", got, want)
		return
	}
	p.e.Sees(t, p.e.LAN.Client, p.target, "db")
}

// checkEveryCut runs weft once, and then checks a power cut after each of its steps.
func (p cutProject) checkEveryCut(t *testing.T, loss harness.Loss, args string) {
	t.Helper()
	command := append([]string{harness.Suite.Weft}, strings.Fields(args)...)
	// Process 1 is the init of the test's host, whose files have the Compose that comes with the engine.
	inProject := []string{"nsenter", "--mount=/proc/1/ns/mnt", "env", "-C", p.dir}
	cuts := p.e.RecordPowerCuts(t, loss, append(inProject, command...)...)
	want := p.outcome(t)
	for _, cut := range cuts {
		p.checkBootFrom(t, cut, command, want)
	}
	harness.Note("%s: %d power cuts in weft %s", t.Name(), len(cuts), args)
}

// sweepPowerCuts checks every cut of each command in turn, with each kind of loss.
func sweepPowerCuts(t *testing.T, newProject func(*testing.T) cutProject, commands ...string) {
	t.Helper()
	harness.OnlyNightly(t, "a boot for each step")
	for _, loss := range harness.Losses {
		t.Run("losing "+string(loss), func(t *testing.T) {
			t.Parallel()
			p := newProject(t)
			for _, args := range commands {
				p.checkEveryCut(t, loss, args)
			}
		})
	}
}

func TestMigrateInPlaceIsOnDiskWhenReported(t *testing.T) {
	t.Parallel()
	p := newCutProjectOnBridge(t)
	p.e.FlushDisks(t)
	command := []string{harness.Suite.Weft, "migrate", "--in-place", "--yes"}
	if out, err := p.try(command...); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cut := p.e.RecordPowerCut(t, harness.LoseAll)
	cut.After = "the end"
	cut.Reported = true
	p.checkBootFrom(t, cut, command, p.outcome(t))
}

func TestMigrateInPlaceSurvivesPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	sweepPowerCuts(t, newCutProjectOnBridge, "migrate --in-place --yes", "migrate --undo --yes")
}
