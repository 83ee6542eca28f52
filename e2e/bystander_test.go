//go:build e2e

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/bystander"
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var bystanderCommit = flag.String("bystander.commit", "", "let TestBystandersNoticeOnlyAllowedDifferences install this commit instead of build/plugin")

// These are all the differences that weft may make. docs/security.md tells administrators about the frames.
var (
	allowedRemains = []bystander.Allowance{
		{Fact: `lease of container: .*`, Why: "a LAN container's lease is saved for its name until it expires"},
		{Fact: `address: (docker_gwbridge|veth\w+) \S+`, Why: "Docker creates its own bridge for the egress of overlay networks"},
	}
	allowedState = append([]bystander.Allowance{
		{Fact: `address: wfb\w+ (\S+\.1|fe80:\S+)/\d+`, Why: "the host is the gateway of a bridge network"},
		{Fact: `address: wfs\w+ 169\.254\.\S+/32`, Why: "host access needs an address, which only containers reach"},
	}, allowedRemains...)
	allowedIdleFrames = []bystander.Allowance{
		{Fact: `host sends (gossip|VXLAN)`, Why: "the hosts of a cluster probe each other and their tunnels"},
		{Fact: `container sends ARP`, Why: "a LAN container is a device of its own"},
	}
	allowedFrames = append([]bystander.Allowance{
		{Fact: `(host|container) sends DHCP for another client`, Why: "weft looks for a DHCP server, and leases the container's address"},
		{Fact: `host sends ARP probe for (container|router)`, Why: "the address must be free, and the gateway must exist"},
		{Fact: `container sends ARP announcement`, Why: "neighbors may know the address with another MAC address"},
		{Fact: `container sends ARP for 0\.0\.0\.0`, Why: "Docker's own announcements lack the address if a plugin has assigned it"},
		{Fact: `(host|container) sends HTTP`, Why: "the test fetches the examples' pages"},
	}, allowedIdleFrames...)
)

// TestBystandersNoticeOnlyAllowedDifferences records a host and its switch port without weft. It compares that record
// after the README's examples, after a restart of the network manager, and after weft is uninstalled.
//
// The record has leases, addresses, names at the router and in mDNS, default routes, resolver, wait-online, what the
// host forwards, and the kinds of frames at its switch port. Each comparison also watches the idle port. In
// make test-all, the host runs systemd-networkd. The nightly cases add NetworkManager, dhcpcd, ConnMan and ifupdown2,
// and longer idle periods.
func TestBystandersNoticeOnlyAllowedDifferences(t *testing.T) {
	t.Parallel()
	if harness.Suite.Version.Major < 29 {
		harness.Note("left to ENGINE=29: %s", t.Name())
		t.Skip("the README's examples are for the current Docker")
	}
	bundle := harness.Suite.Bundle
	if *bystanderCommit != "" {
		bundle = releasetest.Bundle(t, *bystanderCommit)
	}
	for _, manager := range harness.Managers {
		t.Run(manager.Name, func(t *testing.T) {
			t.Parallel()
			if manager != harness.Networkd {
				harness.OnlyNightly(t, "another network manager")
			}
			s := newBystanderSite(t, manager)
			s.recordBaseline()

			s.install(bundle)
			s.startExamples()
			s.wantExamplesToWork()
			s.compare("with the examples", allowedState, allowedIdleFrames)

			s.restartManager()
			s.wantExamplesToWork()
			s.compare("after the manager's restart", allowedState, allowedIdleFrames)

			s.uninstall()
			s.compare("after uninstall", allowedRemains, nil)
			s.wantOpenRouterNoticed()
		})
	}
}

// bystanderSite is a LAN with the observed host, and a peer for its overlay network.
type bystanderSite struct {
	t          *testing.T
	lan        *harness.ManagedLAN
	host, peer *harness.ManagedHost
	observer   *bystander.Observer
	idlePeriod time.Duration

	state, frames []string // the facts without weft
}

func newBystanderSite(t *testing.T, manager harness.Manager) *bystanderSite {
	t.Helper()
	s := &bystanderSite{t: t, lan: harness.NewManagedLAN(t)}
	s.idlePeriod = time.Duration(harness.Many(t, 35, 5, "idle periods that include a periodic repair")) * time.Second
	s.observer, s.host = bystander.Watch(t, s.lan, "one", manager)
	s.peer = s.lan.Boot(t, "two", harness.NetworkManager)
	s.observer.Label("peer", s.peer.MAC, s.peer.Address(t))
	return s
}

// recordBaseline restarts the manager first, so that the effects of a restart are not blamed on weft.
func (s *bystanderSite) recordBaseline() {
	s.t.Helper()
	s.restartManager()
	s.host.ClaimLocalName(s.t)
	waittest.For(s.t, "the host works without weft", func() error {
		previous := s.state
		s.state = s.observer.State(s.t, s.peer)
		for _, fact := range s.state {
			if strings.HasSuffix(fact, bystander.Failure) {
				return errors.New(fact)
			}
		}
		return errorOfLines(bystander.Differences(previous, s.state, nil))
	})
	s.observer.SendTransit(s.t)
	s.frames = slices.Sorted(maps.Keys(s.observer.Sent(s.t)))
	s.t.Logf("without weft: %s", strings.Join(s.frames, ", "))
}

func (s *bystanderSite) restartManager() {
	s.t.Helper()
	s.host.Must(s.t, "systemctl restart "+s.host.Manager.Unit)
	s.eventually("the host has its default route again", onManagedHost(s.host, "ip route show default dev eth0 | grep via"))
}

// install also restarts the manager if weft asks for that.
func (s *bystanderSite) install(bundle string) {
	s.t.Helper()
	for _, h := range []*harness.ManagedHost{s.host, s.peer} {
		h.Unpack(s.t, bundle)
		out := h.Must(s.t, "weft-plugin/weft install 2>&1")
		if h == s.host && strings.Contains(out, "systemctl restart "+h.Manager.Unit) {
			s.restartManager()
		}
	}
}

func (s *bystanderSite) startExamples() {
	t := s.t
	t.Helper()
	s.host.Must(t, harness.CodeBlock(t, readmePage, "--lan"))
	s.observer.Label("container", s.endpoint("web", "MacAddress"), s.endpoint("web", "IPAddress"))
	s.observer.Label("host sub-interface", s.host.Eventually(t, `ip -oneline address | grep -oP 'wfs\w+ +inet \K169[0-9.]+(?=/32)'`))

	token, _, _ := strings.Cut(s.host.Must(t, twoHostsCommand(t, "weft cluster token")), "\n")
	create := twoHostsCommand(t, "weft network create blue")
	s.host.Must(t, create+"\n"+startDBOnBlue)
	s.peer.Must(t, strings.Replace(twoHostsCommand(t, "weft cluster join"), "TOKEN", token, 1)+"\n"+create)
	s.peer.Eventually(t, pingDBOnBlue)
	s.peer.Must(t, "docker run -d --name client --network blue nginx")

	project, err := os.ReadFile("../examples/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	s.host.Must(t, "cat >compose.yaml <<'END'\n"+string(project)+"END")
	s.host.Must(t, "docker tag nginx nginx:alpine; docker tag nginx redis:alpine; docker compose up -d")
}

// endpoint returns a field of the only endpoint of a container.
func (s *bystanderSite) endpoint(container, field string) string {
	s.t.Helper()
	return s.host.Must(s.t, "docker inspect -f '{{range .NetworkSettings.Networks}}{{."+field+"}}{{end}}' "+container)
}

func (s *bystanderSite) wantExamplesToWork() {
	s.t.Helper()
	const get = "busybox timeout 5 busybox wget -qO- http://"
	web, db := s.endpoint("web", "IPAddress"), s.endpoint("db", "IPAddress")
	s.eventually("the LAN reaches the LAN container", onManagedHost(s.peer, get+web))
	s.eventually("the host reaches the LAN container", onManagedHost(s.host, get+web))
	s.eventually("the LAN reaches the published port", onManagedHost(s.peer, get+s.host.Address(s.t)+":8090"))
	s.eventually("the overlay connects the hosts", onManagedHost(s.peer, "docker exec client "+get+db))
}

func (s *bystanderSite) uninstall() {
	s.t.Helper()
	s.peer.Must(s.t, "docker rm -f client; docker network rm blue; weft uninstall --all")
	s.host.Must(s.t, "docker compose down; docker rm -f web db; docker network rm lan blue; weft uninstall --all")
}

// compare reports the differences from the baseline. The host may take any time to fall idle and to reach its state,
// but no frame on the way there escapes.
func (s *bystanderSite) compare(when string, state, idleFrames []bystander.Allowance) {
	s.t.Helper()
	s.eventually("idle frames "+when, func() error { return s.checkIdle(idleFrames) })
	s.eventually("state "+when, func() error {
		return errorOfLines(bystander.Differences(s.state, s.observer.State(s.t, s.peer), state))
	})
	s.observer.SendTransit(s.t)
	sent := s.observer.Sent(s.t)
	s.t.Logf("%s: %v", when, sent)
	for _, fact := range bystander.Added(s.frames, slices.Sorted(maps.Keys(sent)), allowedFrames) {
		s.t.Errorf("frames %s: %s (%d)", when, fact, sent[fact])
	}
}

// checkIdle watches the port for one period. Of the kinds that the host sends without weft, it accepts a frame a second.
func (s *bystanderSite) checkIdle(allowed []bystander.Allowance) error {
	sent := s.observer.SentWithin(s.t, s.idlePeriod)
	s.t.Logf("idle for %v: %v", s.idlePeriod, sent)
	var lines []string
	for _, fact := range bystander.Added(nil, slices.Sorted(maps.Keys(sent)), allowed) {
		if !slices.Contains(s.frames, fact) || sent[fact] > int(s.idlePeriod.Seconds()) {
			lines = append(lines, fmt.Sprintf("%s (%d in %v)", fact, sent[fact], s.idlePeriod))
		}
	}
	return errorOfLines(lines)
}

// wantOpenRouterNoticed checks the test itself: a host that does forward must differ from the baseline.
func (s *bystanderSite) wantOpenRouterNoticed() {
	s.t.Helper()
	s.host.Must(s.t, "iptables -I FORWARD -j ACCEPT")
	s.eventually("the switch port shows an open router", func() error {
		s.observer.SendTransit(s.t)
		for fact := range s.observer.Sent(s.t) {
			if strings.Contains(fact, "forwarded") && !slices.Contains(s.frames, fact) {
				return nil
			}
		}
		return errors.New("no forwarded packet")
	})
}

// eventually waits for a check, but lets the test continue if it fails, so that one run lists all differences.
func (s *bystanderSite) eventually(what string, check func() error) {
	s.t.Helper()
	if err := waittest.Poll(check); err != nil {
		s.t.Errorf("%s: %v", what, err)
	}
}

// onManagedHost returns a check that runs a script.
func onManagedHost(h *harness.ManagedHost, script string) func() error {
	return func() error {
		_, err := h.Run(script)
		return err
	}
}

// errorOfLines returns nil if there are no lines.
func errorOfLines(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	return errors.New("\n" + strings.Join(lines, "\n"))
}
