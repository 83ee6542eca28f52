//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// says runs a weft command with access to the engine, and fails unless its output or its error contains the text.
func says(w *parity.World, command, want string) string {
	w.Helper()
	out := weftOutput(w, command)
	if !strings.Contains(out, want) {
		w.Fatalf("weft %s: %s\nwant %q", command, out, want)
	}
	return out
}

// statusComesToSay waits until weft status has a text. Before Docker 29, weft learns a container's name after its start.
func statusComesToSay(w *parity.World, want string) {
	w.Helper()
	waittest.For(w, "weft status says "+want, func() error {
		if out := weftOutput(w, "status"); !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})
}

// weftOutput runs a command of weft's, and returns its output and its error.
func weftOutput(w *parity.World, command string) string {
	out, err := harness.Output(w.Engine.Inside(slices.Concat([]string{"env", "DOCKER_HOST=unix://" + w.Engine.Socket(), harness.Suite.Weft},
		strings.Fields(command), []string{"--socket", filepath.Join(w.Engine.State(w), "admin.sock")})...))
	return fmt.Sprint(out, " error: ", err)
}

// reaches checks what the LAN's client gets at a TCP port of the host. It retries until a reply comes, unless it
// expects a refusal.
func reaches(w *parity.World, when, to, want string) {
	w.Helper()
	wait := []string{"-wait", harness.Patience()}
	if want == "refused" {
		wait = []string{"-timeout", harness.Patience()}
	}
	var got string
	// When a saved port is published again after its container has started, the plugin binds it a moment before it
	// adds the NAT rule. Meanwhile the proxy serves the port, and the container sees the gateway as the source.
	waittest.For(w, when+": "+to+" is translated", func() error {
		got = w.DialFrom("client", "tcp", to, wait...)
		if strings.Contains(got, "sees gw.") && !strings.HasPrefix(got, want) {
			return errors.New(got)
		}
		return nil
	})
	if !strings.HasPrefix(got, want) {
		w.Errorf("%s: %s: %s, want %s", when, to, got, want)
	}
}

// TestPublishAddsPortsToRunningContainers runs `weft publish` with a plugin that lacks Docker's socket.
//
//tier:older-engines added ports close when their container stops
func TestPublishAddsPortsToRunningContainers(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	w.Network("mid", "--subnet", "10.201.0.0/24")
	w.Network("first", "--subnet", "10.202.0.0/24")
	w.Network("confined", "--subnet", "10.203.0.0/24", "-o", "egress_allow=example.test")
	w.Network("dockers", "--subnet", "10.204.0.0/24", "-o", "egress=engine")
	onLAN(w, "lan", "macvlan", lan6Args()...)
	w.All(
		func() {
			w.Run("web", append([]string{"--network", "mid", "-p", "7080:80"}, servers("tcp:80", "tcp:81", "udp:53")...)...)
		},
		func() { w.Run("agent", "--network", "confined") },
		func() { w.Run("plain", "--network", "dockers") },
		func() { w.Run("nas", "--network", "lan") },
	)
	w.ReadContainers()
	w.Settle()

	promise, afterRestart := "reopen whenever a container named web starts", "web sees client"
	conflict := "the host port is remembered for web"
	if harness.Suite.Version.Major < 29 { // These engines do not tell the plugin a container's name.
		promise, afterRestart = "close when the container stops", "refused"
		conflict = "8080/tcp on 0.0.0.0 is already published"
	}
	says(w, "publish web 8080:80 8053:53/udp 127.0.0.1:9080-9081:80-81", promise)
	free := regexp.MustCompile(`published (\d+):81/tcp`).FindStringSubmatch(says(w, "publish web 81", ":81/tcp"))[1]
	open := func(when string) {
		t.Helper()
		reaches(w, when, "host:8080", "web sees client")
		reaches(w, when, "host6:8080", "web sees")
		reaches(w, when, "host:7080", "web sees client")
		reaches(w, when, "host:"+free, "web sees client")
		reaches(w, when, "host:9081", "refused")
		for _, got := range []string{w.DialFrom("client", "udp", "host:8053", "-wait", harness.Patience()), w.DialFrom("host", "tcp", "lo:9081", "-wait", harness.Patience())} {
			if !strings.HasPrefix(got, "web sees") {
				t.Errorf("%s: %s", when, got)
			}
		}
	}
	open("published")
	says(w, "status", "0.0.0.0:8080->80/tcp")
	says(w, "explain host host:8080", "error: <nil>")
	w.Engine.Must(t, "network", "connect", "first", "web")
	open("another default route")
	w.Engine.KillPlugin(t)
	w.Engine.WaitPlugin(t)
	open("plugin killed")
	w.Engine.Must(t, "network", "disconnect", "mid", "web")
	open("the first network is gone")

	says(w, "publish agent 8081:80 8080:80", conflict)
	reaches(w, "refused together", "host:8081", "refused")
	says(w, "publish agent 7000:80", "in use")
	says(w, "publish agent 8081:80", "agent: published 8081:80/tcp")
	reaches(w, "egress_allow", "host:8081", "agent sees")
	says(w, "publish nas 8082:80", "nas: published")
	reaches(w, "on the LAN", "host:8082", "nas sees")
	says(w, "publish nas 8082:80", "nas: published")
	reaches(w, "on the LAN", "host6:8082", "nas sees fd")
	says(w, "publish plain 8083:80", "egress=engine")
	says(w, "publish nobody 8083:80", "no such container")

	says(w, "unpublish web 7080", "published by -p")
	says(w, "unpublish web 8080 8053/udp", "web: unpublished 8080:80/tcp, 8053:53/udp")
	reaches(w, "unpublished", "host:8080", "refused")
	reaches(w, "unpublished", "host:7080", "web sees client")
	w.Engine.Must(t, "restart", "web")
	reaches(w, "restarted", "host:7080", "web sees client")
	reaches(w, "restarted", "host:"+free, afterRestart)
	w.Close()
}

// TestPublishedPortStaysClosedIfPolicyIsLost removes and creates a network as `docker compose down` and `up` do.
// The policy of its options changes each time, and so wins over that of the command.
//
//tier:essential a lost policy opens no port
func TestPublishedPortStaysClosedIfPolicyIsLost(t *testing.T) {
	t.Parallel()
	const policy = "policy=closed; allow any -> * tcp 80"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	w := parity.NewWorld(t, e, harness.Driver)
	w.Learn("gw.shop", "10.201.0.1") // reaches waits while the container sees a gateway as the source
	deniedPort := 2000
	up := func() {
		deniedPort++
		rule := fmt.Sprint("deny=* -> host tcp ", deniedPort)
		e.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.201.0.0/24", "-o", rule, "shop")
		e.Run(t, "web", "--network", "shop")
	}
	down := func() {
		e.Must(t, "rm", "-f", "web")
		e.Must(t, "network", "rm", "shop")
	}
	setPolicy := func() { typeOnHost(t, e, "echo '"+policy+"' | weft policy set shop -") }
	up()
	setPolicy()
	down()
	up()
	says(w, "status", "! network shop: a network was removed with a policy of `weft policy set`")

	setPolicy()
	says(w, "publish web 8080:80", "until `weft unpublish`")
	down()
	up()
	statusComesToSay(w, "web: a port of `weft publish` stays closed: 8080:80/tcp")
	reaches(w, "without the policy", "host:8080", "refused")

	setPolicy()
	e.Must(t, "restart", "web")
	reaches(w, "with the policy", "host:8080", "web sees client")

	e.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.202.0.0/24", "wide")
	e.Must(t, "network", "connect", "wide", "web")
	e.Must(t, "network", "disconnect", "shop", "web")
	says(w, "status", "this network admits: weft publish web 8080:80/tcp")
	reaches(w, "on a network without a policy", "host:8080", "refused")
	down()
	e.Must(t, "network", "rm", "wide")
	w.Close()
}

// TestPublishedPortsReturnWithContainerName gives the plugin the engine's socket, so that ports come back with their
// container.
//
//tier:older-engines added ports return only if weft has Docker's socket
func TestPublishedPortsReturnWithContainerName(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	w := parity.NewWorld(t, e, harness.Driver)
	w.Network("shop", "--subnet", "10.201.0.0/24")
	w.Run("web", "--network", "shop")
	says(w, "publish web 8080:80 8081:80", "ports reopen")
	says(w, "publish web 8082:80 8082:81", "asks for the same host port")
	e.Must(t, "rm", "-f", "web")
	says(w, "status", "network shop: publishes 8080:80/tcp, 8081:80/tcp whenever container web runs")

	w.Run("other", "--network", "shop", "-p", "8081:80")
	e.Run(t, "web", "--network", "shop")
	reaches(w, "created again", "host:8080", "web sees client")
	reaches(w, "taken meanwhile", "host:8081", "other sees client")
	if harness.Nightly(t.Name() + ": a reboot") {
		e.CutPower(t)
		e.Must(t, "start", "web")
		reaches(w, "rebooted", "host:8080", "web sees client")
	}

	e.Must(t, "stop", "web")
	says(w, "publish web 8082:80", "not running")
	says(w, "unpublish web 8080", "web: unpublished")
	e.Must(t, "rm", "-f", "other")
	e.Must(t, "start", "web")
	reaches(w, "free again", "host:8081", "web sees client")
	reaches(w, "no longer saved", "host:8080", "refused")
	e.Must(t, "rm", "-f", "web")
	says(w, "unpublish web 8081", "web: unpublished")
	e.Must(t, "network", "rm", "shop")
	e.CheckClean(t)
}

// TestPublishOnOverlayOpensPortOnAllHosts adds a port on an overlay network whose ports answer on all hosts.
func TestPublishOnOverlayOpensPortOnAllHosts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "weft publish on two hosts")
	all := harness.NewMembers(t, 2)
	for i, e := range all {
		e.InstallPlugin(t, "PEERS="+harness.UnderlayAddr(2-i), "SECRET="+harness.Secret, "UNDERLAY=lan0")
		e.WaitPlugin(t)
	}
	all.Network(t, "blue", "-o", "egress=driver", "-o", "publish=all")
	all[0].Run(t, "web", "--network", "blue")
	all[1].Run(t, "other", "--network", "blue")
	says(parity.NewWorld(t, all[0], harness.Driver), "publish web 8080:80", "web: published")
	for i, e := range all {
		e.Sees(t, e.LAN.Client, harness.UnderlayAddr(i+1)+":8080", "web")
	}
}
