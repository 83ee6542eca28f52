//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// appGroups has the groups of the generated application. Each has one container of that name.
var appGroups = []string{"web", "api", "db"}

// appServices has what each container serves. Between two high ports, the ports do not show which end is the server.
var appServices = []string{"tcp:80", "tcp:5432", "tcp:61001", "udp:53", "udp:61002"}

// appFlow is a connection that a container of the application can try.
type appFlow struct {
	from             harness.Container
	to, address, net string
	port             string
}

func (f appFlow) target() string { return f.net + "/" + net.JoinHostPort(f.address, f.port) }

// rule returns the flow as a rule, which covers both IP families.
func (f appFlow) rule() string {
	return fmt.Sprintf("%s -> %s %s %s", f.from.Name, f.to, f.net, f.port)
}

func (f appFlow) String() string { return f.from.Name + " to " + f.to + " at " + f.target() }

func TestConnectionsOnBridgeLeadToClosedPolicy(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "blue", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	all := harness.Members{e}
	flows := startApp(t, all)
	used := recordRandomFlows(t, all, flows)
	checkSuggestedPolicy(t, all, flows, used)
	all.End(t)
}

func TestConnectionsOnOverlayLeadToClosedPolicy(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 2)
	all.Join(t)
	all.Network(t, "blue")
	flows := startApp(t, all)
	used := recordRandomFlows(t, all, flows)
	checkSuggestedPolicy(t, all, flows, used)
	all.End(t)
}

func TestConnectionsNameNoStrangerAndSuggestNoProbe(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	u.runs(`network shop; start stopped --network shop; docker kill stopped
		start web --network name=shop,driver-opt=group=web -p 8080:80; start db --network name=shop,driver-opt=group=db
		weft connections shop --record 1h`)
	u.e.Sees(t, u.e.LAN.Client, harness.Host4+":8080", "web")
	u.runs("weft explain db web:80; weft ping db web; weft test")

	narrow := `SHELL=/bin/sh script -qec "stty cols 80; weft connections shop" /dev/null`
	if out := u.awaitsOutput(narrow, harness.Client4, "probe allowed"); strings.Contains(out, "stopped") {
		t.Errorf("the list names a stopped container:\n%s", out)
	}
	if out := u.runs("weft connections shop --json"); strings.Contains(out, "stopped") {
		t.Errorf("the JSON names a stopped container:\n%s", out)
	}
	const onlyClient = "policy=closed\negress_policy=none\nallow lan -> web tcp 80\nallow * -> lan udp 53\n"
	if out := u.runs("weft policy suggest shop 2>/dev/null | grep -v '^#'"); strings.TrimSpace(out) != strings.TrimSpace(onlyClient) {
		t.Errorf("the suggestion has more than the client's connection:\n%s", out)
	}

	u.runs("docker exec db /probe dial tcp " + u.e.Address(t, "web", "shop") + ":80")
	u.awaitsOutput("weft policy suggest shop", "\nallow db -> web tcp 80\n")
}

// startApp starts the application on the network blue, and returns all flows between its containers.
func startApp(t *testing.T, all harness.Members) (flows []appFlow) {
	t.Helper()
	var app []harness.Container
	for i, name := range appGroups {
		e := all[i%len(all)]
		e.Run(t, name, slices.Concat([]string{"--network", "name=blue,driver-opt=group=" + name, harness.Image, "/probe", "serve"}, appServices)...)
		app = append(app, harness.Container{Engine: e, Name: name, Addrs: e.Addresses(t, name, "blue")})
	}
	for _, from := range app {
		for _, to := range app {
			if from.Name == to.Name {
				continue
			}
			for _, address := range to.Addrs {
				for _, service := range appServices {
					proto, port, _ := strings.Cut(service, ":")
					flows = append(flows, appFlow{from, to.Name, address, proto, port})
				}
			}
		}
	}
	return flows
}

// recordRandomFlows records a random part of the flows, and returns it. Later flows must not be listed.
func recordRandomFlows(t *testing.T, all harness.Members, flows []appFlow) (used []appFlow) {
	t.Helper()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for _, i := range random.Perm(len(flows))[:len(flows)/5] {
		used = append(used, flows[i])
	}
	for _, e := range all {
		out := typeOnHost(t, e, "weft connections blue --record 1h")
		if isOverlay := len(all) > 1; strings.Contains(out, "the fast path is off") != isOverlay {
			t.Errorf("%s is wrong about the fast path:\n%s", e.Name, out)
		}
	}
	wantFlowsPass(t, used)
	for _, e := range all {
		typeOnHost(t, e, "weft connections blue --record 0")
		e.CheckIdle(t)
	}
	wantFlowsPass(t, flows)
	if err := compareListedVerdicts(t, all, used, func(appFlow) bool { return true }); err != nil {
		t.Error(err)
	}
	return used
}

// checkSuggestedPolicy sets the policy that the lists of all hosts suggest, and tries all flows. Those that were used
// must pass in both IP families, all others must not, and the lists must say the same.
func checkSuggestedPolicy(t *testing.T, all harness.Members, flows, used []appFlow) {
	t.Helper()
	suggest, dir := "weft policy suggest blue", t.TempDir()
	for _, e := range all[1:] {
		list := filepath.Join(dir, e.Name+".json")
		typeOnHost(t, e, "weft connections --json > "+list)
		suggest += " " + list
	}
	file := filepath.Join(dir, "blue.policy")
	t.Log(typeOnHost(t, all[0], suggest+" > "+file+" && cat "+file+" && weft policy try blue "+file+" && weft policy set blue "+file))
	for _, e := range all {
		waittest.For(t, e.Name+" has the policy", func() error {
			if out := typeOnHost(t, e, "weft policy show blue"); !strings.Contains(out, "policy=closed") {
				return errors.New(out)
			}
			return nil
		})
		e.CheckIdle(t) // The kernel has it too.
	}
	wasUsed := func(f appFlow) bool {
		return slices.ContainsFunc(used, func(u appFlow) bool { return u.rule() == f.rule() })
	}
	wantFlowsPass(t, slices.DeleteFunc(slices.Clone(flows), func(f appFlow) bool { return !wasUsed(f) }))
	others := slices.DeleteFunc(slices.Clone(flows), wasUsed)
	// On a slow machine, a probe can give up before it has sent its packet.
	waittest.For(t, "the lists have all flows", func() error {
		for flow, answered := range answeredFlows(t, others) {
			if answered {
				t.Errorf("the suggested policy passes %s", flow)
			}
		}
		return compareListedVerdicts(t, all, flows, wasUsed)
	})
}

// wantFlowsPass waits until each flow gets a reply.
func wantFlowsPass(t *testing.T, flows []appFlow) {
	t.Helper()
	waittest.For(t, "the flows pass", func() error {
		answered := answeredFlows(t, flows)
		flows = slices.DeleteFunc(slices.Clone(flows), func(f appFlow) bool { return answered[f.String()] })
		if len(flows) > 0 {
			return fmt.Errorf("no reply: %v", flows)
		}
		return nil
	})
}

// answeredFlows tries each flow once, and reports by its text whether it got a reply.
func answeredFlows(t *testing.T, flows []appFlow) map[string]bool {
	t.Helper()
	answered := map[string]bool{}
	for _, client := range appGroups {
		own := slices.DeleteFunc(slices.Clone(flows), func(f appFlow) bool { return f.from.Name != client })
		if len(own) == 0 {
			continue
		}
		args := []string{"sweep"}
		for _, f := range own {
			args = append(args, f.target())
		}
		out, err := own[0].from.Probe(args...)
		if err != nil {
			t.Fatal(err)
		}
		var replies []struct{ Name string }
		if err := json.Unmarshal([]byte(out), &replies); err != nil {
			t.Fatal(err)
		}
		for i, f := range own {
			answered[f.String()] = replies[i].Name == f.to
		}
	}
	return answered
}

// compareListedVerdicts checks that the hosts of both ends list each flow, last with the verdict that the function gives,
// and that they list nothing else between the containers.
func compareListedVerdicts(t *testing.T, all harness.Members, flows []appFlow, allowed func(appFlow) bool) error {
	t.Helper()
	for i, e := range all {
		want := map[string]bool{}
		for _, f := range flows {
			if f.from.Engine == e || slices.Index(appGroups, f.to)%len(all) == i {
				want[f.String()] = allowed(f)
			}
		}
		got := map[string]bool{}
		for _, c := range listedConnections(t, e) {
			f := appFlow{
				from: harness.Container{Name: strings.Join(c.From.Groups, ",")}, to: strings.Join(c.To.Groups, ","),
				address: c.To.Address.String(), net: c.Protocol.String(), port: fmt.Sprint(c.Port),
			}
			got[f.String()] = c.Allowed // The entries of one flow are sorted by time.
		}
		if diff := cmp.Diff(want, got); diff != "" {
			return fmt.Errorf("%s: the traffic (-) and the list (+):\n%s", e.Name, diff)
		}
	}
	return nil
}

func listedConnections(t *testing.T, e *harness.Engine) []connections.Connection {
	t.Helper()
	out := typeOnHost(t, e, "weft connections blue --json")
	var list []connections.Network
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		t.Fatal(err)
	}
	return list[0].Connections
}
