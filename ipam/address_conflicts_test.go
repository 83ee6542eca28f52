package ipam

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
)

// An address that a LAN device uses is skipped, or refused if it was requested explicitly. It does not stay allocated.
func TestAddressesUsedOnLANAreSkippedOrRefused(t *testing.T) {
	h := newTestHost(t)
	usedOnLAN := map[string]bool{"10.1.0.2": true, "10.1.0.3": true, "10.1.0.9": true}
	asked := map[string]int{}
	h.networks.CheckFree = func(_ context.Context, pool netip.Prefix, a netip.Addr) error {
		asked[pool.String()+" "+a.String()]++
		if usedOnLAN[a.String()] {
			return errors.New("02:11:22:33:44:55 has it")
		}
		return nil
	}
	const id = "weft-local,10.1.0.0/24"
	for _, c := range []struct{ line, want string }{
		{"pool local 10.1.0.0/24", id},
		{"gw " + id + " 10.1.0.9", "10.1.0.9/24"}, // the gateway is not probed, because the router is expected to use it
		{"free " + id + " 10.1.0.9", ""},
		{"gw " + id, "10.1.0.1/24"},
		{"addr " + id, "10.1.0.4/24"},
		{"addr " + id, "10.1.0.5/24"},
		{"addr " + id + " 10.1.0.9", "error: 02:11:22:33:44:55 has it"},
		{"addr " + id + " 10.1.0.10", "10.1.0.10/24"},
	} {
		if got := h.do(c.line); c.want != "" && got != c.want {
			t.Errorf("%s: %s, want %s", c.line, got, c.want)
		}
	}
	delete(usedOnLAN, "10.1.0.9")
	if got := h.do("addr " + id + " 10.1.0.9"); got != "10.1.0.9/24" {
		t.Errorf("after its holder has gone: %s", got)
	}
	if asked["10.1.0.0/24 10.1.0.1"] > 0 || asked["10.1.0.0/24 10.1.0.2"] != 1 || asked["10.1.0.0/24 10.1.0.9"] != 2 {
		t.Errorf("asked for %v", asked)
	}
	used := h.Status(t.Context()).Pools[0].Used
	h.restart()
	if again := h.Status(t.Context()).Pools[0].Used; again != used {
		t.Errorf("%v addresses are used after a restart, %v before", again, used)
	}
	if got := h.do("pool global 10.1.0.0/24"); !strings.HasPrefix(got, "weft-global") {
		t.Fatal(got)
	}
	h.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { return errors.New("asked for a global one") }
	if got := h.do("addr weft-global,10.1.0.0/24"); strings.HasPrefix(got, "error") {
		t.Error(got)
	}
}

// A refused address is not bound to the container's name, unless the container had that address before.
func TestRefusedAddressIsNotBoundToName(t *testing.T) {
	h := newTestHost(t)
	const id = "weft-local,10.1.0.0/24"
	h.do("pool local 10.1.0.0/24")
	h.do("addr " + id + " 10.1.0.10")
	h.do("free " + id + " 10.1.0.10")
	h.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { return errors.New("it is this host's own") }
	for _, a := range []string{" 10.1.0.9", " 10.1.0.10", " 10.1.0.11 for web"} {
		if got := h.do("addr " + id + a); !strings.HasPrefix(got, "error: it is this host's own") {
			t.Errorf("%s: %s", a, got)
		}
	}
	for range 2 {
		if names := h.Status(t.Context()).Pools[0].Names; len(names) != 1 || names[0].Address.String() != "10.1.0.10" {
			t.Errorf("kept: %+v", names)
		}
		h.restart()
	}
	o := Order{Do: "release", Address: netip.MustParseAddr("10.1.0.10")}
	if _, err := h.Execute(t.Context(), o); err == nil || !strings.Contains(err.Error(), "`weft address forget 10.1.0.10` frees it") {
		t.Errorf("release an address that is only kept: %v", err)
	}
}

func TestAllocationGivesUpIfLANUsesEveryAddress(t *testing.T) {
	h := newTestHost(t)
	h.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { return errors.New("taken") }
	h.do("pool local 10.1.0.0/24")
	if got := h.do("addr weft-local,10.1.0.0/24"); !strings.Contains(got, "error: no free address: 128 in a row") || !strings.Contains(got, "taken") {
		t.Error(got)
	}
	if n := h.Status(t.Context()).Pools[0].Used; n != 0 {
		t.Errorf("%v addresses are used", n)
	}
}

func TestConflictProbeDoesNotBlockOtherRequests(t *testing.T) {
	h := newTestHost(t)
	const id = "weft-local,10.1.0.0/24"
	h.do("pool local 10.1.0.0/24")
	var wait sync.WaitGroup
	wait.Add(8)
	h.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error {
		wait.Done()
		wait.Wait() // wait until all eight probes have started
		return nil
	}
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() {
			if got := h.do("addr " + id); strings.HasPrefix(got, "error") {
				t.Error(got)
			}
		})
	}
	calls.Wait()
}

func TestProbeHintConfirmsOnlyPreviousAddressFromServer(t *testing.T) {
	l := newDHCPHost(t, nil)
	startAndStop := func(name string) (hint allocation.ProbeHint) {
		l.networks.CheckFree = func(ctx context.Context, _ netip.Prefix, _ netip.Addr) error {
			hint = allocation.ProbeHintFrom(ctx)
			return nil
		}
		address, _, _ := strings.Cut(l.addressFor(leasedPool, name, ""), "/")
		l.after(dhcprules.BriefRun)
		l.stopContainers(address)
		return hint
	}
	if hint := startAndStop("web"); hint.LeaseConfirmed || hint.Container != "web" {
		t.Errorf("a new client: %+v", hint)
	}
	for range 2 {
		if hint := startAndStop("web.1.abcdefghijklmnopqrstuvwxy"); hint.LeaseConfirmed || hint.Container != "" {
			t.Errorf("a swarm's task: %+v", hint)
		}
	}
	l.reboot(time.Second, nil)
	if hint := startAndStop("web"); !hint.LeaseConfirmed {
		t.Errorf("the same client after a reboot: %+v", hint)
	}
	l.reboot(time.Second, dhcp.ErrSilent)
	if hint := startAndStop("web"); hint.LeaseConfirmed || hint.Container != "web" {
		t.Errorf("without a server: %+v", hint)
	}
}

func TestProbeHintNamesOnlyAddressThatNameHeldAtShutdown(t *testing.T) {
	const pool = "weft-local,10.1.0.0/24"
	for name, c := range map[string]struct {
		script, container, want string
		reserve, held           bool
	}{
		"reboot":                     {script: "stop; end", container: "web", held: true},
		"power cut":                  {script: "kill; stop", container: "web", held: true},
		"reboot, with --ip":          {script: "stop; end", container: "web", want: "10.1.0.1", held: true},
		"no restart":                 {script: "stop", container: "web"},
		"stopped before the reboot":  {script: "stop; pass 1m; end", container: "web"},
		"stopped before a power cut": {script: "stop; kill", container: "web"},
		"started long after it":      {script: "stop; end; pass 2m", container: "web"},
		"another name, with --ip":    {script: "stop; end", container: "db", want: "10.1.0.1"},
		"reserved for another name":  {script: "stop; end", container: "db", reserve: true},
		"no name, with --ip":         {script: "stop; end", want: "10.1.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			g := &containerGroup{testHost: newFrozenHost(t), pool: pool, has: map[string]string{"web": "10.1.0.1"}}
			g.testHost.do("pool local 10.1.0.0/24")
			g.addressFor(pool, "web", "")
			for event := range strings.SplitSeq(strings.ReplaceAll(c.script, "stop", "stop web"), "; ") {
				g.do(event)
			}
			if c.reserve {
				g.testHost.do("forget weft-local web")
				g.testHost.do("reserve weft-local 10.1.0.1 " + c.container)
			}
			var hint allocation.ProbeHint
			g.networks.CheckFree = func(ctx context.Context, _ netip.Prefix, _ netip.Addr) error {
				hint = allocation.ProbeHintFrom(ctx)
				return nil
			}
			if got := g.addressFor(pool, c.container, c.want); got != "10.1.0.1/24" {
				t.Fatal(got)
			}
			if hint.HeldAtShutdown != c.held || hint.Fixed != (c.want != "" || c.reserve) {
				t.Errorf("hint %+v, want HeldAtShutdown: %t", hint, c.held)
			}
		})
	}
}

func TestDeclinedFixedAddressIsNotConfirmedAfterReboot(t *testing.T) {
	l := newDHCPHost(t, nil)
	start := func(conflict error, want string) (hint allocation.ProbeHint) {
		l.networks.CheckFree = func(ctx context.Context, _ netip.Prefix, _ netip.Addr) error {
			hint = allocation.ProbeHintFrom(ctx)
			return conflict
		}
		l.startContainer("web", firstLeased, want)
		return hint
	}
	start(errors.New("used on the LAN"), "error: used on the LAN")
	l.reboot(time.Hour, nil)
	if start(nil, firstLeased).LeaseConfirmed {
		t.Error("the declined address gets a short probe")
	}
	l.stopContainers(firstLeased)
	l.reboot(time.Second, nil)
	if !start(nil, firstLeased).LeaseConfirmed {
		t.Error("the address gets a whole probe, although the container has run with it")
	}
}
