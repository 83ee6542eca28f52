package driver

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"
	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

func TestNetworkStaysOffOtherSegmentWhileParentIsMissing(t *testing.T) {
	tiertest.OnlyAll(t, "builds a LAN for each way to lose the parent")
	for name, c := range map[string]struct{ mac, loss string }{
		"same MAC address": {"02:00:00:00:00:10", "ip link del lan0"},
		"same name":        {"02:00:00:00:00:11", "ip link del lan0; ip link set other0 name lan0"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newChangingHost(t, "macvlan")
			h.change("ip link add other0 address " + c.mac + " type veth peer name other1; ip addr add 10.9.0.11/24 dev other0")
			h.sh(c.loss)
			h.restart()
			if err := h.create(net1, ep1, "20"); err == nil || !strings.HasPrefix(err.Error(), "parent lan0 does not exist") {
				t.Fatalf("CreateEndpoint: %v, want a refusal", err)
			}
			if s, err := h.d.Status(t.Context()); err != nil || !strings.HasPrefix(s.Networks[0].Warning, "parent lan0 does not exist") {
				t.Errorf("status: %+v, %v; want a warning", s.Networks, err)
			}
			if link := h.d.LinkToLAN(t.Context(), "lan0", netip.MustParseAddr("10.9.0.0")); link != "" {
				t.Errorf("DHCP uses %s", link)
			}

			h.sh("ip link add enp1s0 address 02:00:00:00:00:10 up type veth peer name lan1")
			h.router.Take("lan1", "eth0", netip.MustParsePrefix("10.9.0.1/24"))
			box, _ := h.run(t, net1, ep1, "20")
			wantReached(t, "with the router on the link", true, connection{box, "10.8.0.1:22"})
			h.wantParent("enp1s0", "")
		})
	}
}

func TestAddressRequestFollowsRenamedParentBeforeItProbes(t *testing.T) {
	h := newChangingHost(t, "macvlan")
	h.sh("ip link set lan0 down; ip link set lan0 name enp1s0; ip link set enp1s0 up")
	if err := h.d.CheckFree(t.Context(), "", netip.MustParsePrefix("10.9.0.0/24"), netip.MustParseAddr("10.9.0.20")); err != nil {
		t.Fatal(err)
	}
	if link := h.d.networks[net1].lanLinkLocked(); link != "enp1s0" {
		t.Errorf("a probe would leave by %s", link)
	}
	h.change("true")
}

// onWait is a log hook that runs when a call begins to wait.
type onWait func()

func (onWait) Levels() []logrus.Level { return logrus.AllLevels }

func (f onWait) Fire(e *logrus.Entry) error {
	if strings.HasPrefix(e.Message, "waiting for") {
		f()
	}
	return nil
}

func TestCreateEndpointWaitsForLateLinkAtBoot(t *testing.T) {
	for mode, option := range map[string]string{"macvlan": "parent", "bridge": "bridge"} {
		t.Run(mode, func(t *testing.T) {
			const plugIn = "ip link add late0 up type bridge"
			h := newChangingHost(t, "macvlan")
			h.sh(plugIn)
			options := map[string]any{"mode": mode, option: "late0", "probe": "false"}
			_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
				NetworkID: net2, Options: map[string]any{plugin.OptionGeneric: options}, IPv4Data: []*wire.IPAMData{{Pool: "10.5.0.0/24"}},
			})
			h.ok("CreateNetwork", err)
			h.sh("ip link del late0")
			h.restart()
			log, _ := logtest.NewNullLogger()
			log.AddHook(onWait(func() { h.sh(plugIn) }))
			h.d.log = log
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			_, err = h.d.handleCreateEndpoint(ctx, plugin.CreateEndpointRequest{
				NetworkID: net2, EndpointID: ep1, Interface: &wire.EndpointInterface{Address: "10.5.0.20/24"},
			})
			h.ok("CreateEndpoint", err)
		})
	}
}

// The parent is missing at boot, and the engine starts twelve containers, one after the other.
func TestWaitsForLateParentShareOneTimeLimit(t *testing.T) {
	const containers, oneWait = 12, 7 * time.Second
	for name, c := range map[string]struct {
		late           time.Duration
		waits, started int
	}{
		"30 seconds late": {late: 30 * time.Second, waits: 5, started: 8},
		"missing":         {late: time.Hour, waits: 7, started: 0},
	} {
		t.Run(name, func(t *testing.T) {
			const plugIn = "ip link add late0 up type bridge"
			h := newChangingHost(t, "macvlan")
			h.sh(plugIn)
			options := map[string]any{"mode": "macvlan", "parent": "late0", "probe": "false"}
			_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
				NetworkID: net2, Options: map[string]any{plugin.OptionGeneric: options}, IPv4Data: []*wire.IPAMData{{Pool: "10.5.0.0/24"}},
			})
			h.ok("CreateNetwork", err)
			h.sh("ip link del late0")
			h.restart()
			var clock fakeClock
			h.d.now, h.d.started = clock.now, clock.now()
			clock.pass(20 * time.Second) // The time before the first container does not count.
			waits, started := 0, 0
			for i := range containers {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				log, _ := logtest.NewNullLogger()
				log.AddHook(onWait(func() {
					waits++
					clock.pass(oneWait)
					waited := time.Duration(waits) * oneWait
					if waited >= c.late {
						h.sh(plugIn)
					} else if waited < linkWaitTime { // The last wait has to end by itself.
						cancel()
					}
				}))
				h.d.log = log
				_, err := h.d.handleCreateEndpoint(ctx, plugin.CreateEndpointRequest{
					NetworkID: net2, EndpointID: fmt.Sprintf("%02x", i) + ep1[2:],
					Interface: &wire.EndpointInterface{Address: fmt.Sprintf("10.5.0.%d/24", 20+i)},
				})
				cancel()
				if err == nil {
					started++
				}
			}
			if waits != c.waits || started != c.started {
				t.Errorf("%d calls waited and %d succeeded, want %d and %d", waits, started, c.waits, c.started)
			}
			for _, when := range []string{"during", "after"} {
				if got := h.d.MayAwaitLink(t.Context(), "late0"); got != (c.started > 0) {
					t.Errorf("%s the boot, a DHCP request may wait: %t", when, got)
				}
				clock.pass(bootTime)
			}
			if started == 0 {
				h.sh(plugIn)
			}
		})
	}
}
