package remedy

import (
	"strings"
	"testing"
)

const id = "x0f4k2m9q7w1e5r8t3y6u0i2o"

func TestTasksAreLeftToTheSwarm(t *testing.T) {
	const want = "docker service update --force shop_web"
	for _, name := range []string{"shop_web.12." + id, "shop_web." + id + "." + id} {
		for _, got := range []string{Start(name), Restart(name), RestartAll(Container{Name: name})} {
			if got != want {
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

func TestRestartKeepsAutoRemovedContainersOutOfCommands(t *testing.T) {
	got := RestartAll(Container{"db.1." + id, false}, Container{"job", true}, Container{"web", false}, Container{"db.2." + id, false})
	const want = "docker restart web; docker service update --force db; save your data with docker cp before you restart job:"
	if !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
