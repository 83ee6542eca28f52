//go:build e2e

package guarantees

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	swarmPlugin  = "weft-swarm"
	swarmDriver  = swarmPlugin + ":latest"
	lanConfig    = "lan-config"
	versionLabel = "version"
)

// swarmNode is an engine with both plugins, as docs/swarm.md sets it up.
type swarmNode struct {
	*harness.Engine
	global *harness.Engine // Its methods address the swarm's plugin.
}

// swarmRunner plays a history of a swarm.
type swarmRunner struct {
	*judge
	lan    *harness.LAN
	nodes  map[string]swarmNode
	model  *swarmModel
	leases map[string]netip.Addr // the LAN addresses that are promised, by slot

	overlapping bool            // the last event starts tasks on the LAN without waiting for their predecessors
	overlapped  map[string]bool // the containers that such events have started
}

func newSwarmRunner(j *judge) *swarmRunner {
	r := &swarmRunner{
		judge: j, lan: newLAN(j.t, harness.UnderlayAddr(1)), nodes: map[string]swarmNode{},
		model: newSwarmModel(), leases: map[string]netip.Addr{}, overlapped: map[string]bool{},
	}
	startDHCP(j.t, r.lan)
	for i, name := range swarmNodes {
		node := r.newNode(name, harness.UnderlayAddr(i+1))
		r.nodes[name] = node
		if i == 0 {
			node.InitSwarm(j.t)
		} else {
			node.JoinSwarm(j.t, r.manager(), "manager")
		}
	}
	return r
}

func (r *swarmRunner) newNode(name, addr string) swarmNode {
	e := r.lan.Host(r.t, name, []string{addr + "/24"}, nil, func(*harness.Engine) {})
	r.configure(e.Machine)
	e.Allow("", 0, math.MaxInt16, "a history has boots and crashes")
	e.InstallPlugin(r.t)
	node := swarmNode{Engine: e, global: e.Instance(r.t, swarmPlugin, "SCOPE=global", "engine.source="+e.Socket())}
	r.waitPlugins(node)
	e.Must(r.t, "network", "create", "--config-only", "--ipam-driver", harness.Driver, "--ipam-opt", "dhcp="+firstCard,
		"-o", "mode=macvlan", "-o", "parent=auto", lanConfig)
	return node
}

// configure does what a node's own configuration does at boot.
func (r *swarmRunner) configure(node *harness.Machine) {
	addDefaultRoute(r.t, node)
	// Each task tries to pull its image, and would wait for the name server.
	node.Net(r.t, "ip", "route", "add", "unreachable", harness.NameServer)
}

func (r *swarmRunner) waitPlugins(node swarmNode) {
	node.WaitPlugin(r.t)
	node.global.WaitPlugin(r.t)
}

// manager returns the node on which the user types.
func (r *swarmRunner) manager() *harness.Engine { return r.nodes[r.model.nodesOn()[0]].Engine }

func (r *swarmRunner) possible(e Event) bool { return r.model.possible(e) }

func (r *swarmRunner) step(e Event) error {
	r.model.apply(e)
	r.overlapping = (e.Kind == redeploy || e.Option == startFirst) && stacks[e.Network].onLAN()
	r.play(e)
	if !r.model.hasQuorum() {
		return nil
	}
	err := r.check()
	if err != nil {
		r.logTasks()
	}
	return err
}

func (r *swarmRunner) play(e Event) {
	node := r.nodes[e.Host]
	switch e.Kind {
	case deploy:
		r.deploy(e.Network)
	case undeploy:
		r.undeploy(e.Network)
	case redeploy:
		r.undeploy(e.Network)
		r.deploy(e.Network)
	case update:
		for _, s := range servicesOf(e.Network) {
			r.command("service", "update", "--detach", "--no-resolve-image", "--update-order", e.Option, "--container-label-add", r.label(s), s.String())
		}
	case scale:
		db := service{e.Network, "db"}
		r.command("service", "scale", "--detach", fmt.Sprintf("%s=%d", db, r.model.replicas(db)))
	case drain:
		r.command("node", "update", "--availability", "drain", e.Host)
	case activate:
		r.command("node", "update", "--availability", "active", e.Host)
	case pluginKilled:
		crashPlugin(r.t, node.Engine)
		crashPlugin(r.t, node.global)
	case dockerRestarted:
		node.Stop(r.t)
		node.Start(r.t)
		r.waitPlugins(node)
	case shutdown:
		node.Stop(r.t)
		node.Lose(r.t, "it is shut down")
	case powerCut:
		node.Lose(r.t, "it has no power")
	case boot:
		node.Gone = ""
		node.Boot(r.t, func() { r.configure(node.Machine) })
		r.waitPlugins(node)
	default:
		r.t.Fatalf("%s: unknown event", e)
	}
}

// command runs a docker command on a manager. It repeats the command, because a swarm refuses all during an election.
// One that timed out may still have taken effect.
func (r *swarmRunner) command(args ...string) {
	timedOut := false
	waittest.For(r.t, "the swarm accepts a command", func() error {
		_, err := r.manager().Docker(args...)
		reason := harness.LastLine(err)
		if timedOut && (strings.Contains(reason, "already exists") || strings.Contains(reason, "not found")) {
			return nil
		}
		timedOut = timedOut || strings.Contains(reason, "DeadlineExceeded") || strings.Contains(reason, "lost leader")
		return err
	})
}

// label returns the label by which the tasks of a service's present version are recognized.
func (r *swarmRunner) label(s service) string {
	return fmt.Sprintf("%s=%d", versionLabel, r.model.stacks[s.stack].version)
}

func (r *swarmRunner) deploy(stack string) {
	spec := stacks[stack]
	r.command(append([]string{"network", "create", stack}, spec.networkFlags()...)...)
	for _, s := range servicesOf(stack) {
		network, mode := "name="+stack, "vip"
		switch {
		case spec.onLAN():
			mode = "dnsrr"
		case spec.closed:
			network += ",driver-opt=group=" + s.role
		case spec.fixed != "" && s.role == "web":
			network += ",driver-opt=ip=" + spec.fixed
		}
		// By default, an update pauses for good if a node goes down meanwhile.
		r.command("service", "create", "--detach", "--no-resolve-image", "--name", s.String(), "--network", network,
			"--endpoint-mode", mode, "--replicas", fmt.Sprint(r.model.replicas(s)), "--container-label", r.label(s),
			"--update-failure-action", "continue", harness.Image)
	}
}

func (s stackSpec) networkFlags() []string {
	if s.onLAN() {
		return []string{"-d", harness.Driver, "--scope", "swarm", "--attachable", "--config-from", lanConfig}
	}
	flags := []string{"-d", swarmDriver, "--attachable", "--subnet", s.subnet}
	if !s.dockerIPAM {
		flags = append(flags, "--ipam-driver", swarmDriver)
	}
	if s.ipRange != "" {
		flags = append(flags, "--ip-range", s.ipRange)
	}
	if s.closed {
		flags = append(flags, "-o", "policy="+policyClosed, "-o", "allow="+webToDB)
	}
	return flags
}

// undeploy does what docker stack rm does: it removes the network by its ID, and waits for no task.
func (r *swarmRunner) undeploy(stack string) {
	var network struct{ ID string }
	waittest.For(r.t, "the swarm's network", func() error { return r.manager().Get("/networks/"+stack+"?scope=swarm", &network) })
	for _, s := range servicesOf(stack) {
		r.command("service", "rm", s.String())
	}
	r.command("network", "rm", network.ID)
}

// logTasks prints what a user would look at first.
func (r *swarmRunner) logTasks() {
	args := []string{"service", "ps", "--no-trunc", "--format", "{{.Name}} {{.Node}} {{.DesiredState}} {{.CurrentState}} {{.Error}}"}
	for _, s := range r.model.services() {
		args = append(args, s.String())
	}
	tasks, tasksErr := r.manager().Docker(args...)
	nodes, nodesErr := r.manager().Docker("node", "ls")
	r.t.Logf("the swarm:\n%s\n%s\n%v", nodes, tasks, errors.Join(tasksErr, nodesErr))
}

// finish switches the nodes off. The harness's last checks need hosts at rest, and a swarm may move a task at any time.
func (r *swarmRunner) finish() {
	for _, name := range r.model.nodesOn() {
		r.nodes[name].Lose(r.t, "the history has ended")
	}
}
