package explain

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// factsWithDriver returns the facts of two containers on separate networks. Docker knows the sender's with a driver.
func factsWithDriver(driver string) Facts {
	f := facts()
	f.Outcome = nettrace.Silent
	f.To.Endpoints[0].Network, f.To.Endpoints[0].NetworkName = "n2", "red"
	f.engineNetworks = []engine.Network{{ID: "n1", Name: "blue", Driver: driver, Scope: "local"}}
	return f
}

func TestAdviceToJoinSuitsTheSituation(t *testing.T) {
	for want, change := range map[string]func(*Facts){
		"create -d net:2 --ipam-driver net:2 --internal": func(*Facts) {},
		"docker network create --internal":               func(f *Facts) { f.engineNetworks[0].Scope = "swarm" },
		"docker network connect a-to-b-2 b":              func(f *Facts) { f.engineNetworks[0].Name = "a-to-b" },
		"docker service update --network-add":            func(f *Facts) { f.To.Name = "b.1." + strings.Repeat("x", 25) },
	} {
		f := factsWithDriver("net:2")
		change(&f)
		if a := Explain(f); a.Code != NoCommonNetwork || !strings.Contains(a.Do, want) {
			t.Errorf("%s: %s; want %q", a.Code, a.Do, want)
		}
	}
}

func TestAmbiguousServiceNameBecomesNoAlias(t *testing.T) {
	e := &engine.Engine{Containers: []engine.Container{
		{ID: "1", Name: "shop-db-1", Service: "db"}, {ID: "2", Name: "blog-db-1", Service: "db"}, {ID: "3", Name: "shop-web-1", Service: "web"},
	}}
	for i, want := range []string{"", "", "web"} {
		if got := containerSide(e, &e.Containers[i]); got.alias != want {
			t.Errorf("%s: got the alias %q, want %q", got.Name, got.alias, want)
		}
	}
}

func TestAdviceIsWordedSoThatItCanBeAdaptedToTheService(t *testing.T) {
	f := factsWithDriver("weft")
	l := lookup{name: "db.blue", sender: &engine.Container{Endpoints: []engine.Endpoint{{NetworkName: "blue"}}}, facts: f}
	l.networks = []status.Network{{Mode: "overlay", Options: map[string]string{"dns": "true"}}}
	for advice, want := range map[string]string{
		(&pathCheck{Facts: &f}).guardRemedy(): ", set FORWARD_GUARD=off in /etc/default/weft",
		l.aliasHint():                         "on each host, use the managed plugin",
	} {
		if got := (remedy.Installation{Service: true}).Adapt(advice); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}

func TestPingIsAdvisedWithoutUDPPort(t *testing.T) {
	here := Answer{From: "a", To: "b:53/udp", ToAddress: addr2}
	if got, want := here.merge(Answer{Reachable: true}).Do, "weft ping a 10.1.0.3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStartIsAdvisedOnlyWhereItCanHelp(t *testing.T) {
	for state, want := range map[string]string{"restarting": "docker logs b", "exited": "its network red was removed: weft doctor"} {
		f := factsWithDriver("weft:latest")
		f.To.State = state
		if a := Explain(f); !strings.HasSuffix(a.Do, want) {
			t.Errorf("%s: got %q, want %q at its end", state, a.Do, want)
		}
	}
}

func TestProjectIsRecreatedWithItsOwnCompose(t *testing.T) {
	f := factsWithDriver("weft:latest")
	f.engineNetworks[0].Labels.ComposeProject = "shop"
	f.engineNetworks[0].Labels.ComposeVersion = "1.29.2"
	if got := f.recreateProjectAdvice(Side{project: "shop"}); !strings.Contains(got, "run docker-compose up -d --force-recreate") {
		t.Errorf("got %q", got)
	}
}

func TestContainerThatGaveWayIsTheCause(t *testing.T) {
	for _, name := range []string{"a", "b"} {
		f := facts()
		f.Outcome = nettrace.Silent
		f.From.View.Route.Via = far
		f.From.View.Neighbors = []nettrace.Neighbor{{Link: 2, Addr: far, Failed: true}}
		f.Endpoints = []status.Endpoint{{ID: name, Conflicts: []status.Conflict{{Copy: true, GaveWay: true}}}}
		if a := Explain(f); a.Minimal() != "container-gave-way "+name || !strings.HasSuffix(a.Do, "docker stop "+name) {
			t.Errorf("%s: %s: %s", name, a.Minimal(), a.Do)
		}
	}
}
