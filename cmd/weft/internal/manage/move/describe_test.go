package move

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestUpdateAnnouncesRandomPortsAndDNSFlag(t *testing.T) {
	p := planOf(network{}, network{})
	p.containers = decode[[]engine.Container](t, `[
		{"Name":"random","State":{"Running":true},"HostConfig":{"PortBindings":{"80/tcp":[{"HostPort":"8080"},{}]}}},
		{"Name":"fixed","State":{"Running":true},"HostConfig":{"PortBindings":{"80/tcp":[{"HostPort":"8081"}]}}},
		{"Name":"stopped","HostConfig":{"PublishAllPorts":true}}]`)
	p.move.Changes.Options = map[string]string{"dns": "true"}
	p.noteRandomPorts()
	p.noteEffects(status.Network{Subnets: []status.Subnet{{Gateway: "10.1.0.1"}}})
	if len(p.notes) != 2 || !strings.Contains(p.notes[0], "ports of random") || !strings.Contains(p.notes[1], "recreated with --dns 10.1.0.1") {
		t.Errorf("got %q", p.notes)
	}
}

func TestRefusalsAdviseWhatWorks(t *testing.T) {
	lan := network{ID: "0123456789abcdef", Name: "lan", Driver: "macvlan"}
	closed := Changes{Options: map[string]string{"policy": "closed"}}
	if err := closed.check(lan); !strings.Contains(fmt.Sprint(err), "macvlan has no policy") {
		t.Errorf("policy: got %v", err)
	}
	c := decode[engine.Container](t, `{"HostConfig":{"NetworkMode":"0123456789abcdef"},"NetworkSettings":{"Networks":{"lan":{}}}}`)
	c.Project.Name = "lab"
	if err := planOf(lan, lan).move.checkContainer(c); !strings.Contains(fmt.Sprint(err), "start empty after these steps: type docker compose down (with the files") {
		t.Errorf("Compose: got %v", err)
	}
}

func TestSpellingsOfBooleanAreSameValue(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"1", "true"}: true, {"false", "Off"}: true, {"1400", "1400"}: true,
		{"0", "true"}: false, {"", "false"}: false, {"t", "on"}: false,
	} {
		if got := sameValue(pair[0], pair[1]); got != want {
			t.Errorf("%q: got %v", pair, got)
		}
	}
}

func TestRepeatedAliasIsShownOnce(t *testing.T) {
	var p Plan
	m := member{Name: "web", Endpoints: map[string]engine.Endpoint{"lan": {Aliases: []string{"web", "web"}}}}
	if line := p.connectSteps(target{Name: "lan"}, m)[0].Line; strings.Count(line, "--alias") != 1 {
		t.Errorf("got %s", line)
	}
}
