package remedy

import (
	"os/exec"
	"strings"
	"testing"
)

const id = "x0f4k2m9q7w1e5r8t3y6u0i2o"

func TestTasksAreLeftToTheSwarm(t *testing.T) {
	const want = "docker service update --force shop_web"
	for _, name := range []string{"shop_web.12." + id, "shop_web." + id + "." + id} {
		for _, got := range []Advice{Start(name), Restart(name), RestartAll(Container{Name: name})} {
			if got.Command != want || got.Caution != taskCaution {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
	for _, name := range []string{"web", "web.1", "web.1.example", "web." + id} {
		if IsTask(name) {
			t.Errorf("%s counts as a task", name)
		}
	}
}

func TestCommandsCanBePasted(t *testing.T) {
	web := Container{Name: "web"}
	for _, c := range []struct {
		advice          Advice
		begins, command string
	}{
		{Start("web"), "docker", "docker start web"},
		{RestartAll(web), "docker", "docker restart web"},
		{Restart("web"), autoRemoveCaution, "docker restart web"},
		{RestartAll(Container{Name: "job", AutoRemove: true}, web), "save your data", "docker restart job web"},
		{RestartAll(Container{Name: "db.1." + id}, web, Container{Name: "db.2." + id}), taskCaution,
			"docker restart web && docker service update --force db"},
	} {
		text := c.advice.Text("")
		if c.advice.Command != c.command || !strings.HasPrefix(text, c.begins) || !strings.HasSuffix(text, c.command) {
			t.Errorf("got %q, want %q at its start and %q at its end", text, c.begins, c.command)
		}
		if out, err := exec.CommandContext(t.Context(), "sh", "-n", "-c", c.advice.Command).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", c.advice.Command, err, out)
		}
	}
}
