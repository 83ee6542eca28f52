package driver

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	realkernel "github.com/weftnet/weft/internal/kernel"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// killableKernel is the real kernel package in a process that can end between any two parts of a request.
// Objects that it has created stay.
type killableKernel struct {
	*realkernel.Kernel
	faults *faults
}

func (k killableKernel) Ensure(ctx context.Context, s datapath.State) (lines []string, err error) {
	if k.faults.fails("ensure") {
		return nil, errFault
	}
	have, err := k.Owned(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range parts(s, have) {
		if k.faults.fails(p.what) {
			return nil, errFault
		}
		more, err := k.Kernel.Ensure(ctx, p.state)
		if err != nil {
			return nil, err
		}
		lines = append(lines, more...)
	}
	return lines, nil
}

func (k killableKernel) Remove(ctx context.Context, s datapath.State) error {
	for _, p := range removals(s) {
		if k.faults.fails(p.what) {
			return errFault
		}
		if err := k.Kernel.Remove(ctx, p.state); err != nil {
			return err
		}
	}
	return nil
}

func (k killableKernel) Reserve(ctx context.Context, r datapath.PortRequest) (uint16, error) {
	if k.faults.fails("reserve port") {
		return 0, errFault
	}
	return k.Kernel.Reserve(ctx, r)
}

func (k killableKernel) LiftGuard(ctx context.Context, needed func() (v4, v6 bool)) error {
	if k.faults.died() {
		return errFault
	}
	return k.Kernel.LiftGuard(ctx, needed)
}

// survive repeats a call, each time in a new simulated process. Each process is killed at the first step at which no
// earlier process was killed, until one completes the call. After each start, one reconciliation must make the kernel
// match the records.
func (h *machine) survive(cut tally, method string, call func() error) {
	h.t.Helper()
	seen := map[string]bool{}
	if !tiertest.All(h.t) {
		for step := range strings.SplitSeq(sparedSteps, "; ") {
			seen[step] = true
			seen["after the answer, "+step] = true
		}
	}
	for {
		h.faults.armFresh(seen)
		err := call()
		if err == nil && !h.faults.died() {
			h.faults.answered()
			h.drain()
		}
		hit := h.faults.hit
		h.faults.disarm()
		if hit == "" {
			if err != nil {
				h.t.Fatalf("%s: %v", method, err)
			}
			return
		}
		seen[hit] = true
		cut.add(method, hit)
		h.endPlugin()
		h.start()
		if _, err := h.d.Reconcile(h.t.Context()); err != nil {
			h.t.Errorf("%s, killed at %s: reconcile: %v", method, hit, err)
		}
		h.idle(method + ", killed at " + hit)
	}
}

// TestRealKernelRecoversFromKillAtEveryStep runs a container's life cycle with a process that is killed at every step
// of every call. Unless the whole test suite runs, it covers only a bridge, and only the steps that change the kernel.
func TestRealKernelRecoversFromKillAtEveryStep(t *testing.T) {
	t.Parallel()
	netnstest.NeedRoot(t)
	cut := tally{}
	t.Cleanup(func() { cut.check(t, tiertest.Size(t, killedSteps, killedBridgeSteps)) })
	for name, generic := range map[string]map[string]any{
		"bridge":   {},
		"macvlan":  {"mode": "macvlan", "parent": "lan0", "host_access": "true", "probe": "false"},
		"passthru": {"mode": "macvlan", "parent": "lan0", "macvlan_mode": "passthru", "probe": "false"},
	} {
		if name != "bridge" && !tiertest.All(t) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel() // The cases run in parallel, because they mostly wait for the kernel and for iptables.
			netnstest.Enter(t)
			runIP(t, "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
			if generic["parent"] != nil {
				runIP(t, "addr", "add", "10.1.0.10/24", "dev", "lan0")
			}
			runIP(t, "link", "set", "lan0", "up")
			runIP(t, "link", "set", "lan1", "up")
			runKilledLifeCycle(t, cut, generic)
		})
	}
}

const killedSteps = `CreateNetwork: write network; write network, done; ensure; make rules; make bridge; set bridge; make child; drop child; hook
CreateEndpoint: write endpoint; write endpoint, done; ensure; make veth; make child; forward
Join: write endpoint; write endpoint, done; make rules; make route
ProgramExternalConnectivity: reserve port; write endpoint; write endpoint, done; hold port; open ports
RevokeExternalConnectivity: close ports; let go of port; write endpoint; write endpoint, done
Leave: drop route; drop rules; write endpoint; write endpoint, done
DeleteEndpoint: drop child; drop veth; delete endpoint; after the answer, drop child; after the answer, drop veth; after the answer, delete endpoint
DeleteNetwork: drop bridge; drop child; drop rules; drop hook; delete network; delete network, done
`

// sparedSteps are the steps at which no process is killed, unless the whole test suite runs.
const sparedSteps = "ensure; reserve port; write network; write network, done; write endpoint; write endpoint, done; " +
	"delete network; delete network, done; delete endpoint; delete endpoint, done; delete published; delete published, done"

const killedBridgeSteps = `CreateNetwork: make rules; make bridge; set bridge; hook
CreateEndpoint: make veth; forward
ProgramExternalConnectivity: hold port; open ports
RevokeExternalConnectivity: close ports; let go of port
DeleteNetwork: drop bridge; drop rules; drop hook
`

func runKilledLifeCycle(t *testing.T, cut tally, generic map[string]any) {
	t.Helper()
	here := netnstest.New(t) // This namespace stands for the container.
	h := newKillableHost(t)
	ctx := t.Context()
	link := ""
	ports := realPorts
	if generic["macvlan_mode"] == "passthru" { // With passthru, the host cannot reach the container, so ports cannot be published.
		ports = map[string]any{}
	}
	h.survive(cut, "CreateNetwork", func() error {
		_, err := h.d.handleCreateNetwork(ctx, wire.CreateNetworkRequest{
			NetworkID: net1, Options: map[string]any{plugin.OptionGeneric: generic},
			IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
			IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}},
		})
		return err
	})
	h.survive(cut, "CreateEndpoint", func() error {
		_, err := h.d.handleCreateEndpoint(ctx, plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: ep1,
			Interface: &wire.EndpointInterface{Address: "10.1.0.2/24", AddressIPv6: "fd00:1::2/64"}})
		return err
	})
	h.survive(cut, "Join", func() error {
		joined, err := h.d.handleJoin(ctx, plugin.JoinRequest{NetworkID: net1, EndpointID: ep1, Options: ports})
		if err == nil {
			link = joined.InterfaceName.SrcName
		}
		return err
	})
	here.Take(link, "eth0", netip.MustParsePrefix("10.1.0.2/24"), netip.MustParsePrefix("fd00:1::2/64"))
	h.idle("the engine's move")
	if len(ports) > 0 {
		h.survive(cut, "ProgramExternalConnectivity", func() error {
			_, err := h.d.handleProgram(ctx, plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1, Options: ports})
			return err
		})
		h.survive(cut, "RevokeExternalConnectivity", func() error {
			_, err := h.d.handleRevoke(ctx, wire.RevokeExternalConnectivityRequest{NetworkID: net1, EndpointID: ep1})
			return err
		})
	}
	h.survive(cut, "Leave", func() error {
		_, err := h.d.handleLeave(ctx, wire.LeaveRequest{NetworkID: net1, EndpointID: ep1})
		return err
	})
	here.Return("eth0", link)
	h.survive(cut, "DeleteEndpoint", func() error {
		_, err := h.d.handleDeleteEndpoint(ctx, wire.DeleteEndpointRequest{NetworkID: net1, EndpointID: ep1})
		return err
	})
	h.survive(cut, "DeleteNetwork", func() error {
		_, err := h.d.handleDeleteNetwork(ctx, wire.DeleteNetworkRequest{NetworkID: net1})
		return err
	})
	left, err := h.kernel.Owned(ctx)
	left.Forward4, left.Forward6 = false, false
	if err != nil || !left.Empty() {
		t.Errorf("left: %s, %v", left, err)
	}
	for _, s := range []faultyStore{{h.nets, h.faults}, {h.eps, h.faults}} {
		if list, err := s.List(ctx, ""); err != nil || len(list) > 0 {
			t.Errorf("left in the stores: %v, %v", list, err)
		}
	}
}
