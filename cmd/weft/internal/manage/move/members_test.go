package move

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/enginetest"
)

// planWithMembers returns a plan that has read the containers of the network shop: web and db, but none of the others.
// Its engine can list networks, but fails to inspect them.
func planWithMembers(t *testing.T) (*Plan, *enginetest.Containers) {
	t.Helper()
	var containers enginetest.Containers
	containers.Set(
		enginetest.Container{Name: "web", State: "running", Network: "shop"},
		enginetest.Container{Name: "db", State: "running", Network: "shop"},
		enginetest.Container{Name: "guest", State: "running", Network: "other"},
		enginetest.Container{Name: "job", State: "exited", Network: "other"},
		enginetest.Container{Name: "unrelated", State: "running", Network: "other"},
	)
	mux := http.NewServeMux()
	containers.Handle(mux)
	mux.HandleFunc("GET /networks", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `[{"Id":"1","Name":"shop","Scope":"local"}, {"Id":"2","Name":"other","Scope":"local"}]`)
	})
	mux.HandleFunc("GET /networks/{id}", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s was inspected", r.URL) })
	p := &Plan{
		info: engine.Info{DockerRootDir: t.TempDir()}, lastSeen: map[string]engine.Container{},
		move: planOf(network{ID: "1", Name: "shop", Driver: "bridge"}, network{}).move,
	}
	p.options.Docker = docker.NewClient(enginetest.Serve(t, mux))
	if err := p.lockJournal(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	if err := p.readMembers(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p, &containers
}

func TestStagesOfMoveDoNotReadUnrelatedContainers(t *testing.T) {
	p, containers := planWithMembers(t)
	p.move.Baseline.Networks = compare.Networks{}
	if err := p.checkUnchanged(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := p.follow(t.Context(), engine.NotUp); err != nil {
		t.Fatal(err)
	}
	if _, err := p.options.Compare(t.Context(), p.move.Baseline); err != nil {
		t.Fatal(err)
	}
	if id, err := p.presentID(t.Context(), "shop"); id != "1" || err != nil {
		t.Errorf("the network has the ID %q, %v; want 1", id, err)
	}
	if down := p.describeDown(t.Context()); down != "" {
		t.Error(down)
	}
	if got := containers.Reads("unrelated"); got != 1 {
		t.Errorf("the unrelated container was read %d times, want only by the plan", got)
	}
}

func TestMoveFollowsWhatOtherProgramsDoToContainers(t *testing.T) {
	for _, removed := range []string{"db", "unrelated"} { // The second is the newest of the plan's listing.
		p, containers := planWithMembers(t)
		containers.Remove(removed)
		containers.Set(
			enginetest.Container{Name: "guest", State: "running", Network: "shop"},
			enginetest.Container{Name: "sidecar", State: "running", NetworkMode: "container:web"},
		)
		if err := p.followMembers(t.Context()); err != nil {
			t.Fatal(err)
		}
		want := slices.DeleteFunc([]string{"db", "guest", "sidecar", "web"}, func(name string) bool { return name == removed })
		if got := slices.Sorted(slices.Values(namesOf(p.move.Members))); !slices.Equal(got, want) {
			t.Errorf("without %s: the members are %v, want %v", removed, got, want)
		}
	}
}

func TestMoveSeesThatUnrelatedContainerHasStopped(t *testing.T) {
	p, containers := planWithMembers(t)
	containers.Set(enginetest.Container{Name: "guest", State: "exited", Network: "other"})
	if err := p.follow(t.Context(), engine.NotUp); err != nil {
		t.Fatal(err)
	}
	hasStopped := func(c engine.Container) bool { return c.Name == "guest" && !c.State.Running }
	if !slices.ContainsFunc(p.listed, hasStopped) {
		t.Errorf("guest still runs in %+v", p.listed)
	}
}

func TestMoveSeesWhichOthersExistAndRun(t *testing.T) {
	job := enginetest.Container{Name: "job", State: "running"}
	for _, c := range []struct {
		started []enginetest.Container
		removed string
		want    string
	}{
		{nil, "guest", "[db unrelated web]"},
		{[]enginetest.Container{job}, "", "[db guest job unrelated web]"},
		{[]enginetest.Container{job}, "guest", "[db job unrelated web]"},
	} {
		p, containers := planWithMembers(t)
		containers.Set(c.started...)
		containers.Remove(c.removed)
		all, err := p.listStates(t.Context())
		var running []string
		for _, container := range all {
			if container.State.Running {
				running = append(running, container.Name)
			}
		}
		if got := fmt.Sprint(running); got != c.want || err != nil {
			t.Errorf("with %v and without %q: %s run, %v; want %s", c.started, c.removed, got, err, c.want)
		}
	}
}
