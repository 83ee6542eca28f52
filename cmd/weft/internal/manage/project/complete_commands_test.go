package project

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	composetext "github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

func TestCommandsAreCompletedForTheProjectAsItRuns(t *testing.T) {
	const (
		web      = "services:\n  web: {image: nginx}\n"
		recreate = "docker compose up -d --force-recreate"
		plain    = "cd DIR && docker compose -f compose.yaml -p shop up -d --force-recreate"
	)
	inWords := composetext.InProject(recreate, "shop")
	for name, c := range map[string]struct {
		text     string
		services []string // Those with a slash name the files of their container before it.
		commands string
		want     string
	}{
		"plain": {web, []string{"web"}, recreate, plain},
		"only the profiles in use": {
			"services:\n  web: {profiles: [front]}\n  debug: {profiles: [tools]}\n", []string{"web"}, "docker-compose down && docker-compose up -d",
			"cd DIR && docker-compose -f compose.yaml -p shop --profile front down && docker-compose -f compose.yaml -p shop --profile front up -d",
		},
		"no further service of a profile": {
			"services:\n  db: {}\n  web: {profiles: [dev, prod]}\n  seed: {profiles: [dev]}\n", []string{"web"}, recreate,
			"cd DIR && docker compose -f compose.yaml -p shop --profile dev up -d --force-recreate db web",
		},
		"orphan": {
			web, []string{"web", "old"}, recreate,
			"this, which first stops the containers of services that the files no longer have: docker stop shop-old && " + plain,
		},
		"service of another file":    {web, []string{"web", "other.yaml/db"}, recreate, inWords},
		"service of a remote file":   {web + "include: [oci://registry.test/db]\n", []string{"web", "db"}, recreate, inWords},
		"service of a later section": {web + "---\nservices: {db: {}}\n", []string{"web", "db"}, recreate, inWords},
		"one of the files is gone":   {web, []string{"compose.yaml,gone.yaml/web"}, recreate, inWords},
		"broken file":                {"services: [", []string{"web"}, recreate, inWords},
		"files on another host":      {web, []string{"gone.yaml/web"}, recreate, inWords},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, text := range map[string]string{"compose.yaml": c.text, "other.yaml": "services: {db: {}}\n"} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var e engine.Engine
			for _, s := range c.services {
				file, service, found := strings.Cut(s, "/")
				if !found {
					file, service = "compose.yaml", s
				}
				labels := engine.ComposeProject{Name: "shop", Dir: dir, Files: strings.Split(file, ",")}
				e.Containers = append(e.Containers, engine.Container{Name: "shop-" + service, Service: service, Project: labels})
			}
			got := CompleteCommands("run "+composetext.InProject(c.commands, "shop")+"; then wait", func() *engine.Engine { return &e })
			if want := "run " + strings.Replace(c.want, "cd DIR", steps.Line("cd", dir), 1) + "; then wait"; got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

func TestTextWithoutCommandsCausesNoQuery(t *testing.T) {
	CompleteCommands("type docker compose down", func() *engine.Engine {
		t.Error("Docker was queried")
		return nil
	})
}

func TestCommandNamesOverrideThatIsNewerThanTheContainers(t *testing.T) {
	dir := t.TempDir()
	for file, text := range map[string]string{"compose.yaml": "services: {web: {}}\n", "compose.override.yaml": withHeader("networks: {}\n")} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	labels := engine.ComposeProject{Name: "shop", Dir: dir, Files: []string{"compose.yaml"}}
	got := UpCommand(engine.Container{Service: "web", Project: labels})
	if !strings.HasSuffix(got, "docker compose -f compose.yaml -f compose.override.yaml -p shop up -d web") {
		t.Errorf("got %s", got)
	}
}

func TestRecreateCommandStartsNoFurtherServiceOfAProfile(t *testing.T) {
	const text = "services:\n  web: {profiles: [dev]}\n  seed: {profiles: [dev]}\n"
	labels := engine.ComposeProject{Name: "shop", Dir: t.TempDir(), Files: []string{"compose.yaml"}}
	if err := os.WriteFile(filepath.Join(labels.Dir, "compose.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p, _ := FindProject(labels)
	got := p.Among([]engine.Container{{Service: "web", Project: labels}}).RecreateCommand("docker compose")
	if !strings.HasSuffix(got, "--profile dev up -d --force-recreate web") {
		t.Errorf("got %s", got)
	}
}
