//go:build e2e

package released

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// An earlier release may not know every current option. If the plugin rejects one, the test leaves it out and lists
// it in the summary.

// leaveOut notes a feature that the recorded state lacks because the release lacks it. For the current release, that is
// an error.
func leaveOut(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if !harness.Suite.Past {
		tb.Errorf("this release refuses "+format, args...)
	}
	harness.Note("left out: "+format, args...)
}

// network describes a network to create for the recorded state of a release, with its containers.
type network struct {
	name    string
	args    string   // arguments of docker network create
	options []string // the values of the -o flags of docker network create
	ipam    []string // the values of the --ipam-opt flags
	needs   string   // option without which the network is skipped
	run     []container
}

// container describes a container to start for the recorded state of a release, with the options of its endpoint.
type container struct {
	name, args string
	options    []string
}

// notKnown matches the errors with which the plugin rejects features that its release lacks.
var notKnown = regexp.MustCompile(`option "([\w.]+)" is not known|address (space)s of a cluster are kept in etcd|(subnet) \S+ is in use by network|` +
	`ipam option (range): several hosts would|ipam option (dhcp_fallback)=\S+: choose refuse`)

// withKnownOptions calls try, dropping each option that the plugin rejects, until it succeeds. It returns false if the
// plugin rejects the required option, which is given by "needs".
func withKnownOptions(tb testing.TB, what, needs string, options []string, try func([]string) error) bool {
	tb.Helper()
	for {
		err := try(options)
		if err == nil {
			return true
		}
		m := notKnown.FindStringSubmatch(err.Error())
		if m == nil {
			tb.Fatalf("%s: %v", what, err)
		}
		option := strings.Join(m[1:], "")
		if option == needs {
			leaveOut(tb, "%s, for its %s", what, needs)
			return false
		}
		rest := slices.DeleteFunc(slices.Clone(options), func(o string) bool { return strings.HasPrefix(o, option+"=") })
		if len(rest) == len(options) {
			tb.Fatalf("%s: %v", what, err)
		}
		leaveOut(tb, "%s of %s", option, what)
		options = rest
	}
}

// command returns the command that creates a network. The plugin's own options have other names than
// those of its IPAM.
func (n network) command(options []string) []string {
	args := append([]string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver}, strings.Fields(n.args)...)
	for _, o := range options {
		flag := "-o"
		if slices.Contains(n.ipam, o) {
			flag = "--ipam-opt"
		}
		args = append(args, flag, o)
	}
	return append(args, n.name)
}

// create creates networks and their containers.
func create(tb testing.TB, e *harness.Engine, networks ...network) {
	tb.Helper()
	for _, n := range networks {
		has := withKnownOptions(tb, "network "+n.name, n.needs, append(slices.Clone(n.options), n.ipam...), func(options []string) error {
			_, err := e.Docker(n.command(options)...)
			return err
		})
		for _, c := range n.run {
			if has {
				attach(tb, e, n.name, c)
			}
		}
	}
}

// attach starts a container on a network.
func attach(tb testing.TB, e *harness.Engine, network string, c container) {
	tb.Helper()
	withKnownOptions(tb, "container "+c.name, "", c.options, func(options []string) error {
		err := e.TryRun(c.name, append([]string{"--network", on(network, options)}, strings.Fields(c.args)...)...)
		if err != nil {
			_, _ = e.Docker("rm", "-f", c.name)
		}
		return err
	})
}

// createGlobal creates a network of a swarm. The engine responds before it calls the plugin, so the plugin's error is
// only in the engine's log.
func createGlobal(tb testing.TB, e *harness.Engine, n network) {
	tb.Helper()
	withKnownOptions(tb, "network "+n.name, "", n.options, func(options []string) error {
		before, err := os.ReadFile(e.Log())
		if err != nil {
			return err
		}
		e.Must(tb, append(n.command(options), "--attachable")...)
		return outcome(func() (bool, error) {
			if vni, err := e.Docker("network", "inspect", "-f", "{{.Options.vni}}", n.name); err == nil && vni != "" && vni != "<no value>" {
				return true, nil
			}
			log, err := os.ReadFile(e.Log())
			if err != nil {
				return false, err
			}
			if m := notKnown.Find(bytes.ReplaceAll(log[len(before):], []byte(`\`), nil)); m != nil {
				e.Must(tb, "network", "rm", n.name)
				return false, errors.New(string(m))
			}
			return false, nil
		})
	})
}

// service starts a service and waits for its tasks.
func service(tb testing.TB, e *harness.Engine, c container, network string, tasks int) {
	tb.Helper()
	withKnownOptions(tb, "service "+c.name, "", c.options, func(options []string) error {
		args := []string{"service", "create", "--detach", "--no-resolve-image", "--name", c.name, "--hostname", "{{.Node.Hostname}}",
			"--network", on(network, options)}
		e.Must(tb, append(append(args, strings.Fields(c.args)...), harness.Image)...)
		return outcome(func() (bool, error) {
			out, err := e.Docker("service", "ps", "--no-trunc", "--format", "{{.CurrentState}} {{.Error}}", c.name)
			if err != nil {
				return false, err
			}
			if notKnown.MatchString(out) {
				e.Must(tb, "service", "rm", c.name)
				return false, errors.New(out)
			}
			return strings.Count(out, "Running ") == tasks, nil
		})
	})
}

// outcome waits until f is done or fails, and returns its error.
func outcome(f func() (done bool, err error)) error {
	var failure error
	err := waittest.Poll(func() error {
		var done bool
		done, failure = f()
		if !done && failure == nil {
			return errors.New("not done")
		}
		return nil
	})
	return errors.Join(failure, err)
}

// on returns the value of --network for an endpoint with options.
func on(network string, options []string) string {
	to := "name=" + network
	for _, o := range options {
		to += fmt.Sprintf(`,"driver-opt=%s"`, o)
	}
	return to
}

// knownSettings returns the settings that the plugin's bundle has.
func knownSettings(tb testing.TB, settings ...string) []string {
	tb.Helper()
	b, err := os.ReadFile(filepath.Join(harness.Suite.Bundle, "config.json"))
	if err != nil {
		tb.Fatal(err)
	}
	var config struct{ Env, Mounts []struct{ Name string } }
	if err := json.Unmarshal(b, &config); err != nil {
		tb.Fatal(err)
	}
	return slices.DeleteFunc(settings, func(s string) bool {
		name, _, _ := strings.Cut(s, "=")
		name, _, _ = strings.Cut(name, ".")
		for _, x := range append(config.Env, config.Mounts...) {
			if x.Name == name {
				return false
			}
		}
		leaveOut(tb, "setting %s", name)
		return true
	})
}

// has reports whether a network was created with an option.
func has(tb testing.TB, e *harness.Engine, network, option string) bool {
	tb.Helper()
	out, err := e.Docker("network", "inspect", "-f", "{{.Options}} {{.IPAM.Options}}", network)
	return err == nil && strings.Contains(out, option+":")
}

// runWeft runs a weft command with text on its standard input and returns its output, or "" if the release does not have
// the command.
func runWeft(tb testing.TB, e *harness.Engine, text string, args ...string) string {
	tb.Helper()
	c := e.Inside(append([]string{harness.Suite.Weft, args[0], "--socket", filepath.Join(e.State(tb), "admin.sock")}, args[1:]...)...)
	c.Stdin, c.Env = strings.NewReader(text), append(harness.HostEnv(), "DOCKER_HOST=unix://"+e.Socket())
	out, err := harness.Output(c)
	if err != nil && strings.Contains(err.Error(), "there is no command") {
		leaveOut(tb, "weft %s", args[0])
		return ""
	}
	if err != nil {
		tb.Fatal(err)
	}
	return strings.TrimSpace(out)
}
