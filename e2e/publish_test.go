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

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// says runs a weft command with access to the engine, and fails unless its output or its error contains the text.
func (w *world) says(command, want string) string {
	w.Helper()
	out, err := output(w.e.inside(slices.Concat([]string{"env", "DOCKER_HOST=unix://" + w.e.socket(), suite.weft},
		strings.Fields(command), []string{"--socket", filepath.Join(w.e.state(w), "admin.sock")})...))
	out = fmt.Sprint(out, " error: ", err)
	if !strings.Contains(out, want) {
		w.Fatalf("weft %s: %s\nwant %q", command, out, want)
	}
	return out
}

// reaches checks what the LAN's client gets at a TCP port of the host. It retries until a reply comes, unless it
// expects a refusal.
func (w *world) reaches(when, to, want string) {
	w.Helper()
	wait := []string{"-wait", patience()}
	if want == "refused" {
		wait = []string{"-timeout", patience()}
	}
	var got string
	// When a remembered port is published again after its container has started, the plugin binds it a moment before it
	// adds the NAT rule. Meanwhile the proxy serves the port, and the container sees the gateway as the source.
	waittest.For(w, when+": "+to+" is translated", func() error {
		got = w.dialFrom("client", "tcp", to, wait...)
		if strings.Contains(got, "sees gw.") && !strings.HasPrefix(got, want) {
			return errors.New(got)
		}
		return nil
	})
	if !strings.HasPrefix(got, want) {
		w.Errorf("%s: %s: %s, want %s", when, to, got, want)
	}
}

// TestPublishAddsPortsToRunningContainers adds ports to running containers, on a host whose plugin does not learn their
// names.
func TestPublishAddsPortsToRunningContainers(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	w.network("mid", "--subnet", "10.201.0.0/24")
	w.network("first", "--subnet", "10.202.0.0/24")
	w.network("confined", "--subnet", "10.203.0.0/24", "-o", "egress_allow=example.test")
	w.network("dockers", "--subnet", "10.204.0.0/24", "-o", "egress=engine")
	w.onLAN("lan", "macvlan", lan6Args()...)
	w.all(
		func() {
			w.run("web", append([]string{"--network", "mid", "-p", "7080:80"}, servers("tcp:80", "tcp:81", "udp:53")...)...)
		},
		func() { w.run("agent", "--network", "confined") },
		func() { w.run("plain", "--network", "dockers") },
		func() { w.run("nas", "--network", "lan") },
	)
	w.readContainers()
	w.settle()

	w.says("publish web 8080:80 8053:53/udp 127.0.0.1:9080-9081:80-81", "close when the container stops")
	free := regexp.MustCompile(`published (\d+):81/tcp`).FindStringSubmatch(w.says("publish web 81", ":81/tcp"))[1]
	open := func(when string) {
		t.Helper()
		w.reaches(when, "host:8080", "web sees client")
		w.reaches(when, "host6:8080", "web sees")
		w.reaches(when, "host:7080", "web sees client")
		w.reaches(when, "host:"+free, "web sees client")
		w.reaches(when, "host:9081", "refused")
		for _, got := range []string{w.dialFrom("client", "udp", "host:8053", "-wait", patience()), w.dialFrom("host", "tcp", "lo:9081", "-wait", patience())} {
			if !strings.HasPrefix(got, "web sees") {
				t.Errorf("%s: %s", when, got)
			}
		}
	}
	open("published")
	w.says("status", "0.0.0.0:8080->80/tcp")
	w.says("explain host host:8080", "error: <nil>")
	w.e.must(t, "network", "connect", "first", "web")
	open("another default route")
	w.e.killPlugin(t)
	w.e.waitPlugin(t)
	open("plugin killed")
	w.e.must(t, "network", "disconnect", "mid", "web")
	open("the first network is gone")

	w.says("publish agent 8081:80 8080:80", "8080/tcp on 0.0.0.0 is already published")
	w.reaches("refused together", "host:8081", "refused")
	w.says("publish agent 7000:80", "in use")
	w.says("publish agent 8081:80", "agent: published 8081:80/tcp")
	w.reaches("egress_allow", "host:8081", "agent sees")
	w.says("publish nas 8082:80", "nas: published")
	w.reaches("on the LAN", "host:8082", "nas sees")
	w.says("publish nas 8082:80", "nas: published")
	w.reaches("on the LAN", "host6:8082", "nas sees fd")
	w.says("publish plain 8083:80", "egress=engine")
	w.says("publish nobody 8083:80", "no such container")

	w.says("unpublish web 7080", "published by -p")
	w.says("unpublish web 8080 8053/udp", "web: unpublished 8080:80/tcp, 8053:53/udp")
	w.reaches("unpublished", "host:8080", "refused")
	w.reaches("unpublished", "host:7080", "web sees client")
	w.e.must(t, "restart", "web")
	w.reaches("restarted", "host:7080", "web sees client")
	w.reaches("restarted", "host:"+free, "refused")
	w.close()
}

// TestPublishedPortStaysClosedIfPolicyIsLost removes and creates a network as `docker compose down` and `up` do.
func TestPublishedPortStaysClosedIfPolicyIsLost(t *testing.T) {
	t.Parallel()
	const policy = "policy=closed\nallow any -> * tcp 80\n"
	e := newEngine(t, nil)
	e.installPlugin(t, "engine.source="+e.socket())
	w := newWorld(t, e, ours)
	w.learn("gw.shop", "10.201.0.1") // reaches waits while the container sees a gateway as the source
	up := func() {
		e.must(t, "network", "create", "-d", ours, "--subnet", "10.201.0.0/24", "shop")
		e.run(t, "web", "--network", "shop")
	}
	down := func() {
		e.must(t, "rm", "-f", "web")
		e.must(t, "network", "rm", "shop")
	}
	up()
	e.setPolicy(t, "shop", policy)
	down()
	up()
	w.says("status", "! network shop: the policy from `weft policy set` was lost")

	e.setPolicy(t, "shop", policy)
	w.says("publish web 8080:80", "`subnet: 10.201.0.0/24`")
	down()
	up()
	w.says("status", "8080:80/tcp of web stays closed")
	w.reaches("without the policy", "host:8080", "refused")

	e.setPolicy(t, "shop", policy)
	e.must(t, "restart", "web")
	w.reaches("with the policy", "host:8080", "web sees client")
	down()
	w.close()
}

// TestPublishedPortsReturnWithContainerName gives the plugin the engine's socket, so that ports come back with their
// container.
func TestPublishedPortsReturnWithContainerName(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t, "engine.source="+e.socket())
	w := newWorld(t, e, ours)
	w.network("shop", "--subnet", "10.201.0.0/24")
	w.run("web", "--network", "shop")
	w.says("publish web 8080:80 8081:80", "ports reopen")
	w.says("publish web 8082:80 8082:81", "asks for the same host port")
	e.must(t, "rm", "-f", "web")
	w.says("status", "network shop: publishes 8080:80/tcp, 8081:80/tcp whenever container web runs")

	w.run("other", "--network", "shop", "-p", "8081:80")
	e.run(t, "web", "--network", "shop")
	w.reaches("created again", "host:8080", "web sees client")
	w.reaches("taken meanwhile", "host:8081", "other sees client")
	if nightly(t.Name() + ": a reboot") {
		e.cutPower(t)
		e.must(t, "start", "web")
		w.reaches("rebooted", "host:8080", "web sees client")
	}

	e.must(t, "stop", "web")
	w.says("publish web 8082:80", "not running")
	w.says("unpublish web 8080", "web: unpublished")
	e.must(t, "rm", "-f", "other")
	e.must(t, "start", "web")
	w.reaches("free again", "host:8081", "web sees client")
	w.reaches("forgotten", "host:8080", "refused")
	e.must(t, "rm", "-f", "web")
	w.says("unpublish web 8081", "web: unpublished")
	e.must(t, "network", "rm", "shop")
	e.checkClean(t)
}

// TestPublishOnOverlayOpensPortOnAllHosts adds a port on an overlay network whose ports answer on all hosts.
func TestPublishOnOverlayOpensPortOnAllHosts(t *testing.T) {
	t.Parallel()
	onlyNightly(t, "weft publish on two hosts")
	all := newMembers(t, 2)
	for i, e := range all {
		e.installPlugin(t, "PEERS="+underlayAddr(2-i), "SECRET="+secret, "UNDERLAY=lan0")
	}
	all.network(t, "blue", "-o", "egress=driver", "-o", "publish=all")
	all[0].run(t, "web", "--network", "blue")
	all[1].run(t, "other", "--network", "blue")
	newWorld(t, all[0], ours).says("publish web 8080:80", "web: published")
	for i, e := range all {
		e.sees(t, e.lan.client, underlayAddr(i+1)+":8080", "web")
	}
}
