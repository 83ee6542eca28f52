//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// watchLAN returns a step that fails if the LAN's client reaches more than it does now. It watches only cases of weft
// explain, whose remedies are meant to open one path.
func (c remedyCase) watchLAN(u *siteUser) step {
	if c.cause == "" {
		return nil
	}
	before := u.reachedFromLAN()
	return func(u *siteUser) {
		if opened := u.newlyReachedFromLAN(before); !slices.Equal(opened, c.opensToLAN) {
			u.t.Errorf("the remedy has opened %q to the LAN, want %q", opened, c.opensToLAN)
		}
	}
}

// newlyReachedFromLAN returns what the LAN's client reaches now, and did not before.
func (u *siteUser) newlyReachedFromLAN(before []string) []string {
	return slices.DeleteFunc(u.reachedFromLAN(), func(name string) bool { return slices.Contains(before, name) })
}

// reachedFromLAN returns the sorted names of the containers that the LAN's client reaches at one of their addresses,
// and the host's published ports that it reaches, as "port 8080". The client routes all private subnets through the host.
func (u *siteUser) reachedFromLAN() []string {
	u.t.Helper()
	u.e.LAN.Client.Net(u.t, "sh", "-ec", "for to in 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16; do ip route replace $to via $0; done", u.hostAddress())
	names := u.containerTargets()
	maps.Copy(names, u.portTargets())
	var reached []string
	for _, target := range u.answeringTargets(slices.Collect(maps.Keys(names))) {
		reached = append(reached, names[target])
	}
	slices.Sort(reached)
	return slices.Compact(reached)
}

func (u *siteUser) hostAddress() string {
	return netip.MustParsePrefix(u.e.Addrs[0]).Addr().String()
}

// closedPort is a port at which nothing listens. The kernel refuses it at once, however busy the programs are.
const closedPort = "9"

// containerTargets returns the names of the host's containers by their targets for the probe.
func (u *siteUser) containerTargets() map[string]string {
	u.t.Helper()
	const format = "{{.Name}}{{range .NetworkSettings.Networks}} {{.IPAddress}} {{.GlobalIPv6Address}}{{end}}"
	names := map[string]string{}
	for line := range strings.Lines(u.runs("docker ps -q | xargs -r docker inspect -f '" + format + "'")) {
		words := strings.Fields(line)
		for _, address := range words[1:] {
			if net.ParseIP(address) == nil { // Docker 29 prints "invalid IP" if there is none.
				continue
			}
			for _, port := range []string{"80", closedPort} {
				names["tcp/"+net.JoinHostPort(address, port)] = strings.TrimPrefix(words[0], "/")
			}
		}
	}
	return names
}

// portTargets returns the ports that weft publishes, also on loopback, as targets at the host's address on the LAN.
func (u *siteUser) portTargets() map[string]string {
	u.t.Helper()
	status, err := u.e.Status()
	if err != nil {
		u.t.Fatal(err)
	}
	names := map[string]string{}
	for _, e := range status.Endpoints {
		for _, p := range e.Ports {
			if _, port, err := net.SplitHostPort(p.Host); err == nil {
				names[p.Proto+"/"+net.JoinHostPort(u.hostAddress(), port)] = "port " + port
			}
		}
	}
	return names
}

// answeringTargets probes all targets at once from the LAN's client. If the machine is too busy for the client's own
// loopback to answer in time, it tries again with twice the time.
func (u *siteUser) answeringTargets(targets []string) (answering []string) {
	u.t.Helper()
	var replies []struct{ Err string }
	timeout := 250 * time.Millisecond
	waittest.For(u.t, "the LAN's client has probed", func() error {
		timeout *= 2
		args := slices.Concat([]string{harness.Suite.Probe, "sweep", "-timeout", timeout.String()}, targets, []string{"tcp/127.0.0.1:" + closedPort})
		replies = nil
		if err := json.Unmarshal([]byte(u.e.LAN.Client.Net(u.t, args...)), &replies); err != nil {
			return err
		}
		if own := replies[len(targets)]; own.Err != "refused" {
			return fmt.Errorf("its loopback: %s", own.Err)
		}
		return nil
	})
	for i, target := range targets {
		if replies[i].Err == "" || replies[i].Err == "refused" && strings.HasSuffix(target, ":"+closedPort) {
			answering = append(answering, target)
		}
	}
	return answering
}
