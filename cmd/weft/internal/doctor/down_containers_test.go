package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

const webTask = "web.1.x0f4k2m9q7w1e5r8t3y6u0i2o"

func listedContainer(name, state, network string) engine.Container {
	return engine.Container{ID: name, Name: name, State: engine.ContainerState{Status: state}, HostConfig: engine.HostConfig{NetworkMode: network}}
}

// factsWithContainers has the network lan of weft's. Only the container job has --rm.
func factsWithContainers(containers ...engine.Container) Facts {
	f := factsWithNetworks("29.6.2", engine.Network{Name: "lan", Driver: "weft:latest"})
	f.Engine.Containers = containers
	f.autoRemove = map[string]bool{}
	for _, c := range containers {
		f.autoRemove[c.Name] = c.Name == "job"
	}
	return f
}

// wantAdvice checks that there is one finding, whose remedy begins with want; or none, if want is empty.
func wantAdvice(t *testing.T, list []health.Finding, want string) {
	t.Helper()
	if want == "" && len(list) == 0 {
		return
	}
	if want == "" || len(list) != 1 || !strings.HasPrefix(list[0].Do, want) {
		t.Errorf("found %v, want the advice %q", list, want)
	}
}

func TestRestartAdviceSuitsTheContainer(t *testing.T) {
	for name, want := range map[string]string{
		"web":     "docker restart web sidecar",
		webTask:   "docker service update --force web",
		"job":     "save your data with docker cp before you restart job:",
		"unknown": "docker restart unknown sidecar",
	} {
		c := listedContainer(name, "running", "lan")
		c.Endpoints = []engine.Endpoint{{ID: "e1"}}
		f := factsWithContainers(listedContainer("sidecar", "running", "container:"+name), c)
		delete(f.autoRemove, "unknown")
		f.faults = map[string]explain.Faults{name: {Interfaces: []string{"eth0 is down"}, NoResolver: true}}
		f.Plugins[0].Endpoints = []status.Endpoint{{ID: "e1", Container: name, ClosedPorts: []string{"80"}}}
		wantAdvice(t, checkCutOffContainers(f), want)
		wantAdvice(t, checkResolvers(f), want)
		lostPorts := checkPlugins(f)
		for i, x := range lostPorts {
			lostPorts[i].Do = strings.Replace(x.Do, "to open them to every client that its remaining networks admit: ", "", 1)
		}
		wantAdvice(t, lostPorts, want)
		for _, got := range slices.Concat(checkCutOffContainers(f), checkResolvers(f), lostPorts) {
			if strings.Contains(got.Follows, "--rm") != (name == "unknown") || strings.Contains(got.Follows, "every replica") != (name == webTask) {
				t.Errorf("%s: wrong caution in %q", name, got.Follows)
			}
			if got.Do != want && !strings.HasSuffix(got.Do, "; then: docker restart job sidecar") {
				t.Errorf("%s: %q does not end with the command", name, got.Do)
			}
		}
	}
}

func TestAdviceForSidecarDependsOnItsOwner(t *testing.T) {
	for _, c := range []struct{ owner, state, ifStranded, ifDown string }{
		{"web", "running", "docker restart sidecar", "docker start sidecar"},
		{"web", "exited", "once web runs: docker restart sidecar", "once web runs: docker start sidecar"},
		{"removed", "running", "create sidecar again", "create sidecar again"},
		{"sidecar", "running", "create sidecar again", "create sidecar again"},
	} {
		sidecar := listedContainer("sidecar", "running", "container:"+c.owner)
		f := factsWithContainers(sidecar, listedContainer("web", c.state, "lan"))
		f.strandedSidecars = []engine.Container{sidecar}
		wantAdvice(t, checkSidecars(f), c.ifStranded)
		f.Stopped = map[string]engine.Container{"sidecar": failedContainer("cannot join network namespace", true)}
		wantAdvice(t, checkFailedStarts(f), ifWanted+c.ifDown)
	}
}

func TestSidecarOfSidecarRestartsLast(t *testing.T) {
	first := listedContainer("first", "running", "container:web")
	second := listedContainer("second", "running", "container:first")
	f := factsWithContainers(second, first, listedContainer("web", "running", "lan"))
	f.strandedSidecars = []engine.Container{second, first}
	wantAdvice(t, checkSidecars(f)[:1], "docker restart first second")
}

func TestOnlySidecarsOfWeftContainersAreChecked(t *testing.T) {
	web := listedContainer("web", "running", "lan")
	web.Project.Name = "shop"
	orphan := listedContainer("orphan", "running", "container:removed")
	orphan.Project.Name = "shop"
	f := factsWithContainers(web, orphan, listedContainer("stray", "running", "container:removed"),
		listedContainer("first", "running", "container:web"), listedContainer("second", "running", "container:first"),
		listedContainer("other", "running", "bridge"), listedContainer("foreign", "running", "container:other"))
	for _, c := range f.Engine.Containers {
		if want := slices.Contains([]string{"web", "orphan", "first", "second"}, c.Name); f.dependsOnWeft(c) != want {
			t.Errorf("%s: depends on weft: want %t", c.Name, want)
		}
	}
}

func TestCrashesAreReportedButStopsAreNot(t *testing.T) {
	for _, c := range []struct {
		state        engine.ContainerState
		outOfRetries bool
		want         string
	}{
		{engine.ContainerState{Restarting: true, ExitCode: 1}, false, "look for the reason with `docker logs web`"},
		{engine.ContainerState{ExitCode: 1}, true, "look for the reason with `docker logs web`; " + ifWanted + "docker start web"},
		{engine.ContainerState{Restarting: true}, false, ""},
		{engine.ContainerState{ExitCode: 137}, false, ""},
	} {
		f := Facts{Stopped: map[string]engine.Container{"c1": {Name: "web", State: c.state}}, outOfRetries: map[string]bool{"c1": c.outOfRetries}}
		wantAdvice(t, checkCrashes(f), c.want)
	}
}
