//go:build e2e

package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// AwaitEntries waits until each host has exactly the forwarding and neighbor entries for the running containers of the
// other hosts, and returns how long that took.
func (all Members) AwaitEntries(tb testing.TB, network string) time.Duration {
	tb.Helper()
	start := time.Now()
	waittest.For(tb, "entries of network "+network, func() error { return all.diffEntries(tb, network) })
	return time.Since(start).Round(100 * time.Millisecond)
}

func (all Members) diffEntries(tb testing.TB, network string) error {
	tb.Helper()
	want, err := all.wanted(tb, network)
	if err != nil {
		return err
	}
	var wrong []error
	for i, e := range all {
		have, err := e.Entries(tb, network)
		if err != nil {
			return err
		}
		for _, x := range want[i] {
			if !slices.Contains(have, x) {
				wrong = append(wrong, fmt.Errorf("%s has not: %s", e.Name, x))
			}
		}
		for _, x := range have {
			if !slices.Contains(want[i], x) {
				wrong = append(wrong, fmt.Errorf("%s has too much: %s", e.Name, x))
			}
		}
	}
	return errors.Join(wrong...)
}

// attached is a running container on one network, as its engine shows it.
type attached struct {
	host    int
	started time.Time
	Mac     string
	Addrs   []string
}

// wanted returns the entries that each host should have. If two containers have one address or MAC
// address, the one that started later has the entry.
func (all Members) wanted(tb testing.TB, network string) ([][]string, error) {
	tb.Helper()
	var list []attached
	var there []int // the hosts that have the network
	vteps := map[int]string{}
	for i, e := range all {
		found, has, err := e.AttachedTo(network)
		if err != nil {
			return nil, err
		}
		if has {
			there = append(there, i)
			vteps[i] = e.Overlay(tb, network).Local.String()
		}
		for _, a := range found {
			a.host = i
			list = append(list, a)
		}
	}
	slices.SortFunc(list, func(a, b attached) int { return a.started.Compare(b.started) })
	byMAC, byAddr := map[string]attached{}, map[string]attached{}
	for _, a := range list {
		byMAC[a.Mac] = a
		for _, addr := range a.Addrs {
			byAddr[addr] = a
		}
	}
	want := make([][]string, len(all))
	for _, i := range there {
		for _, j := range there {
			if i != j {
				want[i] = append(want[i], "flood "+vteps[j])
			}
		}
		for mac, a := range byMAC {
			if a.host != i {
				want[i] = append(want[i], "tunnel "+mac+" to "+vteps[a.host], "port "+mac)
			}
		}
		for addr, a := range byAddr {
			if a.host != i {
				want[i] = append(want[i], "neighbor "+addr+" is "+a.Mac)
			}
		}
	}
	return want, nil
}

// AttachedTo returns the containers that run on a network here, according to the engine. A swarm
// node has a network only while it runs a task on it.
func (e *Engine) AttachedTo(network string) (list []attached, has bool, err error) {
	ids, err := e.running("network", network)
	if err != nil {
		return nil, false, err
	}
	for _, id := range ids {
		c, err := e.tryInspect(id)
		if err != nil {
			return nil, false, err
		}
		a := attached{started: c.State.StartedAt, Mac: c.NetworkSettings.Networks[network].MacAddress, Addrs: c.addressesOn(network)}
		if a.Mac == "" || len(a.Addrs) == 0 {
			return nil, false, fmt.Errorf("container on %s is not all there yet: %+v", e.Name, a)
		}
		list = append(list, a)
	}
	link, err := e.linkOf(network)
	if err != nil {
		return nil, false, err
	}
	return list, link != "", nil
}

// linkOf returns the bridge of a network, or "" if the host has none.
func (e *Engine) linkOf(network string) (string, error) {
	var all []EngineNetwork
	if err := e.Get("/networks", &all); err != nil {
		return "", err
	}
	i := slices.IndexFunc(all, func(n EngineNetwork) bool { return n.Name == network })
	if i < 0 {
		return "", nil
	}
	s, err := e.Status()
	if err != nil {
		return "", err
	}
	for _, n := range s.Networks {
		if n.ID == all[i].ID {
			return n.Link, nil
		}
	}
	return "", nil
}

// Entries returns the host's entries for the network's tunnel and bridge.
func (e *Engine) Entries(tb testing.TB, network string) ([]string, error) {
	tb.Helper()
	link, err := e.linkOf(network)
	if err != nil || link == "" {
		return nil, err
	}
	var fdb []struct {
		MAC, Dst, Master, State string
		Flags                   []string
	}
	out, err := Output(e.InNet("bridge", "-j", "fdb", "show", "dev", "wfx"+strings.TrimPrefix(link, "wfb")))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(out), &fdb); err != nil {
		return nil, err
	}
	all := map[string]bool{}
	for _, x := range fdb {
		switch {
		case x.Dst != "" && x.MAC == "00:00:00:00:00:00":
			all["flood "+x.Dst] = true
		case x.Dst != "":
			all["tunnel "+x.MAC+" to "+x.Dst] = true
		case x.Master != "" && x.State != "permanent": // Permanent entries belong to the device itself.
			all["port "+x.MAC] = true
		}
	}
	var neighbors []struct {
		Dst, LLAddr string
		State       []string
	}
	if out, err = Output(e.InNet("ip", "-j", "neigh", "show", "dev", link)); err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(out), &neighbors); err != nil {
		return nil, err
	}
	for _, x := range neighbors {
		if slices.Contains(x.State, "PERMANENT") { // Entries that are not permanent may come from the host's own address resolution.
			all["neighbor "+x.Dst+" is "+x.LLAddr] = true
		}
	}
	return slices.Sorted(maps.Keys(all)), nil
}

// Peers returns the output of "weft status peers".
func (e *Engine) Peers(tb testing.TB) (string, error) {
	tb.Helper()
	out, err := Output(e.Inside(Suite.Weft, "status", "--socket", filepath.Join(e.State(tb), "admin.sock"), "peers"))
	if out != "" {
		err = nil // A nonzero exit code with output only reports problems.
	}
	return out, err
}

// AwaitPeerState waits until the host shows a remote host as "reachable" or "unreachable", and returns how long that
// took.
func (e *Engine) AwaitPeerState(tb testing.TB, name, state string) time.Duration {
	tb.Helper()
	start := time.Now()
	waittest.For(tb, fmt.Sprintf("%s is %s on %s", name, state, e.Name), func() error {
		out, err := e.Peers(tb)
		if err != nil {
			return err
		}
		n := 0
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); len(f) > 2 && f[0] == name {
				n++
				if f[2] != state {
					return errors.New(line)
				}
			}
		}
		if n != 1 {
			return fmt.Errorf("%s is listed %d times:\n%s", name, n, out)
		}
		return nil
	})
	return time.Since(start).Round(100 * time.Millisecond)
}
