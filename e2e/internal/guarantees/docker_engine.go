//go:build e2e

package guarantees

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// dockerEngine is a real engine with the managed plugin.
type dockerEngine struct {
	t      *testing.T
	e      *harness.Engine
	sets   int      // how often weft set has run
	state  string   // the plugin's state directory
	labels []string // flags for each network and container
}

func newDockerEngine(t *testing.T, lan *harness.LAN) *dockerEngine {
	t.Helper()
	e := lan.Host(t, hostName, []string{hostPrefix}, nil, func(*harness.Engine) {})
	e.Allow("", 0, math.MaxInt16, "a history has boots, crashes and missing links")
	e.InstallPlugin(t)
	e.WaitPlugin(t)
	return &dockerEngine{t: t, e: e, state: e.State(t)}
}

func (d *dockerEngine) host() *harness.Machine { return d.e.Machine }

func (d *dockerEngine) weft(input string, args ...string) error {
	_, err := runWeft(d.host(), d.e.Socket(), input, args...)
	return err
}

// doctor returns what weft doctor prints.
func (d *dockerEngine) doctor() string {
	out, _ := runWeft(d.host(), d.e.Socket(), "", "doctor") // It exits with an error if it has findings.
	return out
}

func (d *dockerEngine) docker(args ...string) error {
	_, err := d.e.Docker(args...)
	return err
}

func (d *dockerEngine) createNetwork(c networkConfig) error {
	args := append([]string{"network", "create", c.name, "-d", harness.Driver}, d.labels...)
	if !c.dockerIPAM {
		args = append(args, "--ipam-driver", harness.Driver)
	}
	if c.subnet != "" {
		args = append(args, "--subnet", c.subnet)
	}
	if c.subnet6 != "" {
		args = append(args, "--ipv6", "--subnet", c.subnet6)
	}
	if c.gateway != "" {
		args = append(args, "--gateway", c.gateway)
	}
	if c.internal {
		args = append(args, "--internal")
	}
	for key, value := range c.options {
		args = append(args, "-o", key+"="+value)
	}
	for key, value := range c.ipamOptions {
		args = append(args, "--ipam-opt", key+"="+value)
	}
	return d.docker(args...)
}

func (d *dockerEngine) removeNetwork(name string) { d.e.Must(d.t, "network", "rm", name) }

func (d *dockerEngine) run(name string, config containerConfig) error {
	return d.e.TryRun(name, append(runFlags(name, config), d.labels...)...)
}

func runFlags(name string, config containerConfig) []string {
	// After a crash, dockerd stops the containers that it finds, and then takes those with unless-stopped for stopped.
	args := []string{"--restart", "always"}
	for _, network := range config.networks {
		args = append(args, "--network", network)
	}
	if config.ip.IsValid() {
		args = append(args, "--ip", config.ip.String())
	}
	if config.mac != "" {
		args = append(args, "--mac-address", config.mac)
	}
	if config.givenPort {
		args = append(args, "-p", portMapping(givenPort(name)))
	}
	return args
}

func (d *dockerEngine) start(name string) error {
	d.e.Must(d.t, "update", "--restart", "always", name)
	return d.docker("start", name)
}

func (d *dockerEngine) stop(name string) {
	d.e.Must(d.t, "update", "--restart", "no", name)
	d.e.Must(d.t, "stop", name)
}

func (d *dockerEngine) remove(name string) { d.e.Must(d.t, "rm", "-f", name) }

func (d *dockerEngine) rename(name, newName string) { d.e.Must(d.t, "rename", name, newName) }

func (d *dockerEngine) connect(name, network string) error {
	return d.docker("network", "connect", network, name)
}

func (d *dockerEngine) disconnect(name, network string) {
	d.e.Must(d.t, "network", "disconnect", network, name)
}

func (d *dockerEngine) inspect(name string) containerState {
	var c struct {
		State struct {
			Running, Restarting bool
			Pid                 int
			Error               string
		}
		NetworkSettings struct {
			Networks map[string]struct{ IPAddress, GlobalIPv6Address netip.Addr }
		}
	}
	waittest.Until(d.t, name+" is not restarting", func() bool {
		if err := d.e.Get("/containers/"+name+"/json", &c); err != nil {
			d.t.Fatal(err)
		}
		return !c.State.Restarting
	})
	state := containerState{
		running: c.State.Running, failure: c.State.Error, addresses: map[string]netip.Addr{}, addresses6: map[string]netip.Addr{},
		namespace: d.e.File("proc", strconv.Itoa(c.State.Pid), "ns/net"),
	}
	for network, endpoint := range c.NetworkSettings.Networks {
		state.addresses[network] = endpoint.IPAddress
		state.addresses6[network] = endpoint.GlobalIPv6Address
	}
	return state
}

func (d *dockerEngine) killPlugin() { crashPlugin(d.t, d.e) }

// crashPlugin kills a plugin, and waits until the engine has started it again.
func crashPlugin(t *testing.T, e *harness.Engine) {
	t.Helper()
	killed := e.PluginPID(t)
	e.KillPlugin(t)
	waittest.Until(t, "the plugin has ended", func() bool { return e.PluginPID(t) != killed })
	e.WaitPlugin(t)
}

func (d *dockerEngine) setPlugin() {
	d.sets++
	if err := d.weft("", "set", fmt.Sprintf("HISTORY=%dd", d.sets)); err != nil {
		d.t.Fatal(err)
	}
	d.e.WaitPlugin(d.t)
}

func (d *dockerEngine) reinstallPlugin() {
	d.e.Must(d.t, "plugin", "rm", "-f", harness.PluginName)
	d.installPlugin()
}

func (d *dockerEngine) installPlugin() {
	d.e.InstallPlugin(d.t)
	d.e.WaitPlugin(d.t)
	d.state = d.e.State(d.t)
}

func (d *dockerEngine) adminSocket() string { return d.e.File(d.state, "admin.sock") }

func (d *dockerEngine) installLastRelease() {
	bundle := releasetest.Bundle(d.t, releasetest.Last)
	d.e.Must(d.t, "plugin", "rm", "-f", harness.PluginName)
	d.e.Must(d.t, "plugin", "create", harness.PluginName, bundle)
	d.installPlugin()
}

func (d *dockerEngine) upgradePlugin() {
	if _, err := d.e.AsUser(harness.Suite.Weft, "upgrade", harness.Suite.Bundle); err != nil {
		d.t.Fatal(err)
	}
	d.e.WaitPlugin(d.t)
}

func (d *dockerEngine) restart(clean bool) {
	if clean {
		d.e.Stop(d.t)
	} else {
		d.e.Kill(d.t)
	}
	d.e.Start(d.t)
	d.e.WaitPlugin(d.t)
}

func (d *dockerEngine) boot(clean bool, configure func()) {
	if clean {
		d.e.Stop(d.t)
	}
	d.e.Boot(d.t, configure)
	d.e.WaitPlugin(d.t)
}
