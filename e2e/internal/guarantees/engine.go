//go:build e2e

package guarantees

import (
	"net/netip"
	"strings"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// engine is Docker with weft, as a user sees it. Methods return an error where weft may refuse, and fail the test
// otherwise.
type engine interface {
	host() *harness.Machine
	// weft runs the command with this standard input.
	weft(input string, args ...string) error

	createNetwork(networkConfig) error
	removeNetwork(name string)

	// run creates and starts a container. It exists afterwards, even if it does not start.
	run(name string, config containerConfig) error
	rename(name, newName string)
	start(name string) error
	stop(name string)
	remove(name string)
	connect(name, network string) error
	disconnect(name, network string)
	inspect(name string) containerState

	adminSocket() string
	// installLastRelease replaces a plugin that has not been used yet.
	installLastRelease()
	upgradePlugin()
	killPlugin()
	setPlugin()
	reinstallPlugin()
	// restart ends the engine, cleanly or not, and starts it again.
	restart(clean bool)
	// boot is restart for the whole host. It calls configure before the engine starts.
	boot(clean bool, configure func())
}

// containerConfig has the arguments of docker run. ip and mac are set only with one network.
type containerConfig struct {
	networks  []string // sorted
	givenPort bool     // it has -p
	ip        netip.Addr
	mac       string
}

func onNetwork(name string) containerConfig { return containerConfig{networks: []string{name}} }

// containerState is what docker inspect shows.
type containerState struct {
	running    bool
	failure    string                // why the last start failed
	namespace  string                // the path of the network namespace
	addresses  map[string]netip.Addr // by network
	addresses6 map[string]netip.Addr
}

// runWeft runs the weft command on a host.
func runWeft(host *harness.Machine, engineSocket, input string, args ...string) (string, error) {
	cmd := host.Inside(append([]string{harness.Suite.Weft}, args...)...)
	cmd.Env = append(cmd.Env, "DOCKER_HOST=unix://"+engineSocket)
	cmd.Stdin = strings.NewReader(input)
	return harness.Output(cmd)
}
