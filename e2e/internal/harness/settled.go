//go:build e2e

package harness

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These conditions must hold for every host after every test: repair has nothing to do, and has
// only repaired what the test itself broke; and each address in use has an owner. HostOf checks
// them at the end of the test, and CheckClean, CheckAgrees and RemoveNetworks during it.

// allowance permits a number of log lines about repairs, for a stated reason.
type allowance struct {
	what        string // text that the log line must contain
	least, most int    // the minimum and maximum number of matching log lines
	why         string
	seen        []string
	until       time.Time // the allowance does not end before this time
}

// seen records what was checked on a host, and which log lines are allowed.
type seen struct {
	mu      sync.Mutex
	allowed []*allowance
	read    int       // how much of the log was checked
	killed  time.Time // when the plugin was last killed
	recount int       // the number of restarts of an engine that miscounted endpoints
}

// HookMoves is how often a plugin may log that it moved its rules back to the front of FORWARD. The engine adds its
// own rules one by one, for IPv4 and IPv6.
const HookMoves = 6

// Allow allows between least and most log lines about repairs that contain what, until CheckIdle has run. Call it
// before the test causes that damage.
func (e *Engine) Allow(what string, least, most int, why string) {
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	e.seen.allowed = append(e.seen.allowed, &allowance{what: what, least: least, most: most, why: why})
}

// AllowAbandonedEndpoints allows the plugin, which is about to be killed, to remove endpoints whose creation
// or deletion the kill interrupts. It does so a minute later, with the next reconciliation.
func (e *Engine) AllowAbandonedEndpoints(most int, why string) {
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	until := time.Now().Add(longWaits * waittest.Timeout)
	e.seen.allowed = append(e.seen.allowed, &allowance{what: "forgotten, ", most: most, why: why, until: until})
}

// RecordKill records that the plugin was killed, after which it may need two minutes to release addresses.
func (e *Engine) RecordKill() {
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	e.seen.killed = time.Now()
}

// allowBoot allows a host that is about to boot to recreate all its objects.
func (e *Engine) allowBoot(tb testing.TB) {
	tb.Helper()
	e.checkRepaired(tb)
	most, plugins := 0, e.plugins(tb)
	for _, p := range plugins {
		s, err := p.Status()
		if err != nil {
			tb.Errorf("before a reboot: %v", err)
		}
		// Allow one log line for the nftables table, up to 25 for each network's settings and rules, and one for each
		// endpoint, whose container is gone.
		most += 1 + 25*len(s.Networks) + len(s.Endpoints)
	}
	e.Allow("restored: ", 1, most, "the host is booted: no link and no table is there")
	e.Allow(" -I FORWARD ", 0, HookMoves*len(plugins), "the plugin starts first, and the engine puts its own rules before the plugin's")
}

// allowDeaths allows the repairs that follow when an engine is killed and its containers die with it. Their links are
// then gone, and the plugin removes the objects that refer to them before the next engine deletes the endpoints.
func (e *Engine) allowDeaths(tb testing.TB) {
	tb.Helper()
	e.checkRepaired(tb)
	if e.Config["live-restore"] == true {
		return
	}
	endpoints, ports := 0, 0
	for _, p := range e.plugins(tb) {
		s, err := p.Status()
		if err != nil {
			tb.Errorf("before a kill: %v", err)
		}
		endpoints += len(s.Endpoints)
		for _, x := range s.Endpoints {
			ports += len(x.Ports)
		}
	}
	const why = "the engine is killed, and its containers with it"
	e.Allow(" is gone", 0, endpoints, why)
	// The plugin removes the dead containers' routes, neighbor entries, rules and set elements, most of them for
	// anti-spoofing.
	e.Allow("not wanted, removed: ", 0, 20*endpoints+3*ports, why)
}

// repairMessages has the messages that the plugin logs when it repairs or restores kernel objects, or fails to.
var repairMessages = []string{"repaired: ", "restored: ", "repair is not complete", "not everything could be restored"}

// timedOutInEmulator reports whether a line says that a repair has exceeded its time limit, on a machine that is
// declared slow. The plugin's limits do not grow with E2E_SLOW.
func timedOutInEmulator(line string) bool {
	timedOut := strings.Contains(line, "i/o timeout") || strings.Contains(line, "context deadline exceeded")
	return Suite.Slow > 1 && timedOut && strings.Contains(line, "repair is not complete")
}

// checkRepaired reads the log since its last run, and fails for lines that no allowance covers.
func (e *Engine) checkRepaired(tb testing.TB) {
	tb.Helper()
	b, err := os.ReadFile(e.Log())
	if err != nil {
		tb.Errorf("%s: %v", e.Name, err)
		return
	}
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	fresh := string(b[e.seen.read:])
	e.seen.read = len(b)
	for l := range strings.Lines(fresh) {
		if !strings.Contains(l, " plugin=") || timedOutInEmulator(l) {
			continue
		}
		for _, s := range repairMessages {
			at := strings.Index(l, s)
			if at < 0 {
				continue
			}
			what, _, _ := strings.Cut(l[at:], `\"`)
			i := slices.IndexFunc(e.seen.allowed, func(a *allowance) bool { return strings.Contains(what, a.what) && len(a.seen) < a.most })
			if i < 0 {
				tb.Errorf("%s: nothing was broken, and the plugin says: %s", e.Name, what)
				break
			}
			e.seen.allowed[i].seen = append(e.seen.allowed[i].seen, what)
			break
		}
	}
}

// checkAllowed ends all allowances, and fails if one was not needed.
func (e *Engine) checkAllowed(tb testing.TB) {
	tb.Helper()
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	ended := e.seen.allowed
	e.seen.allowed = nil
	for _, a := range ended {
		if time.Now().Before(a.until) {
			e.seen.allowed = append(e.seen.allowed, a)
			continue
		}
		if len(a.seen) < a.least {
			tb.Errorf("%s: %d lines with %q, want %d at least: %s: %q", e.Name, len(a.seen), a.what, a.least, a.why, a.seen)
		}
		if len(a.seen) == 0 {
			continue
		}
		Note("allowed in %s: %d of %d lines with %q: %s", tb.Name(), len(a.seen), a.most, a.what, a.why)
	}
}

// CheckIdle makes every plugin of the host compare the kernel with its records, and fails if there
// is anything to repair. It ends the allowances.
func (e *Engine) CheckIdle(tb testing.TB) {
	tb.Helper()
	e.seen.mu.Lock()
	broken := len(e.seen.allowed) > 0
	e.seen.mu.Unlock()
	if broken { // The plugin may not have noticed the damage yet.
		e.reconcileNow(tb)
		e.checkRepaired(tb)
		e.checkAllowed(tb)
	}
	woken := e.reconcileNow(tb)
	for _, p := range e.plugins(tb) {
		s, err := p.Status()
		if err != nil || s.Drift.Error != "" || s.Drift.RepairedAt.After(woken) {
			tb.Errorf("%s: nothing was broken, and %s repaired %q: %v %s", e.Name, p.Plugin, s.Drift.Repaired, err, s.Drift.Error)
		}
	}
	e.checkRepaired(tb)
}

// Reconcile waits until every plugin of the host has adapted to the kernel's present state, such as a new rule in FORWARD.
func (e *Engine) Reconcile(tb testing.TB) {
	tb.Helper()
	e.reconcileNow(tb)
}

// reconcileNow makes every plugin of the host reconcile now, and returns the start time.
func (e *Engine) reconcileNow(tb testing.TB) (woken time.Time) {
	tb.Helper()
	woken = time.Now()
	for _, p := range e.plugins(tb) {
		err := p.wake(tb)
		if err == nil {
			err = waittest.Poll(func() error {
				s, err := p.Status()
				if err == nil && !s.Drift.Checked.After(woken) {
					err = fmt.Errorf("it last did at %v, woken at %v", s.Drift.Checked, woken)
				}
				return err
			})
		}
		if err != nil {
			tb.Errorf("%s: %s does not look at the kernel: %v", e.Name, p.Plugin, err)
		}
	}
	return woken
}

// wake triggers a reconciliation by deleting a temporary set from the plugin's table, as another program might. Without
// networks there is no table, so it creates and deletes one, which the plugin notices too.
func (e *Engine) wake(tb testing.TB) error {
	tb.Helper()
	s, err := e.Status()
	if err != nil {
		return err
	}
	table := "weft"
	if s.Instance != "local" {
		table = "weft_" + s.Instance
	}
	set := "set inet " + table + " woken"
	_, err = Output(e.InNet("nft", "add "+set+" { type inet_service; }; delete "+set))
	if err != nil && strings.Contains(err.Error(), "No such file") {
		_, err = Output(e.InNet("nft", "create table inet "+table+"; delete table inet "+table))
	}
	return err
}

// checkSettled runs at the end of every test with a host.
func (e *Engine) checkSettled(tb testing.TB) {
	tb.Helper()
	switch {
	case tb.Failed() || tb.Skipped(): // Checking the leftovers of a failed or skipped test would add nothing.
		return
	case e.Gone != "":
		Note("not looked at after %s: %s: %s", tb.Name(), e.Name, e.Gone)
		return
	}
	e.CheckIdle(tb)
	e.CheckAddresses(tb)
}

// plugins returns weft's plugins on the host, each as an engine. A plugin that has run and is
// disabled is an error: the engine disables plugins that crash.
func (e *Engine) plugins(tb testing.TB) (list []*Engine) {
	tb.Helper()
	var all []struct {
		ID, Name string
		Enabled  bool
	}
	if err := e.Get("/plugins", &all); err != nil {
		tb.Errorf("%s: %v", e.Name, err)
	}
	for _, x := range all {
		p := &Engine{Machine: e.Machine, LAN: e.LAN, Client: e.Client, seen: e.seen, Plugin: strings.TrimSuffix(x.Name, ":latest")}
		if !x.Enabled {
			if b, err := os.ReadFile(e.Log()); err != nil || bytes.Contains(b, []byte(" plugin="+x.ID)) {
				tb.Errorf("%s: plugin %s is disabled: %v", e.Name, x.Name, err)
			}
			continue
		}
		list = append(list, p)
	}
	return list
}
