//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
	addressspace "github.com/weftnet/weft/ipam/space"
)

// These conditions must hold for every host after every test: repair has nothing to do, and has
// only repaired what the test itself broke; and each address in use has an owner. hostOf checks
// them at the end of the test, and checkClean, checkAgrees and removeNetworks during it.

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

// hookMoves is how often a plugin may log that it moved its rules back to the front of FORWARD. The engine adds its
// own rules one by one, for IPv4 and IPv6.
const hookMoves = 6

// allow allows between least and most log lines about repairs that contain what, until checkIdle has run. Call it
// before the test causes that damage.
func (e *engine) allow(what string, least, most int, why string) {
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	e.seen.allowed = append(e.seen.allowed, &allowance{what: what, least: least, most: most, why: why})
}

// allowForgotten allows the plugin, which is about to be killed, to forget endpoints whose creation
// or deletion the kill interrupts. It does so a minute later, with the next reconciliation.
func (e *engine) allowForgotten(most int, why string) {
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	until := time.Now().Add(longWaits * waittest.Timeout)
	e.seen.allowed = append(e.seen.allowed, &allowance{what: "forgotten, ", most: most, why: why, until: until})
}

// allowBoot allows a host that is about to boot to recreate all its objects.
func (e *engine) allowBoot(tb testing.TB) {
	tb.Helper()
	e.checkRepaired(tb)
	most, plugins := 0, e.plugins(tb)
	for _, p := range plugins {
		s, err := p.status()
		if err != nil {
			tb.Errorf("before a reboot: %v", err)
		}
		// Allow one log line for the nftables table, up to 25 for each network's settings and rules, and one for each
		// endpoint, whose container is gone.
		most += 1 + 25*len(s.Networks) + len(s.Endpoints)
	}
	e.allow("restored: ", 1, most, "the host is booted: no link and no table is there")
	e.allow(" -I FORWARD ", 0, hookMoves*len(plugins), "the plugin starts first, and the engine puts its own rules before the plugin's")
}

// allowDeaths allows the repairs that follow when an engine is killed and its containers die with it. Their links are
// then gone, and the plugin removes the objects that refer to them before the next engine deletes the endpoints.
func (e *engine) allowDeaths(tb testing.TB) {
	tb.Helper()
	e.checkRepaired(tb)
	if e.config["live-restore"] == true {
		return
	}
	endpoints, ports := 0, 0
	for _, p := range e.plugins(tb) {
		s, err := p.status()
		if err != nil {
			tb.Errorf("before a kill: %v", err)
		}
		endpoints += len(s.Endpoints)
		for _, x := range s.Endpoints {
			ports += len(x.Ports)
		}
	}
	const why = "the engine is killed, and its containers with it"
	e.allow(" is gone", 0, endpoints, why)
	// The plugin removes the dead containers' routes, neighbor entries, rules and set elements, most of them for
	// anti-spoofing.
	e.allow("not wanted, removed: ", 0, 20*endpoints+3*ports, why)
}

// repairMessages has the messages that the plugin logs when it repairs or restores kernel objects, or fails to.
var repairMessages = []string{"repaired: ", "restored: ", "repair is not complete", "not everything could be restored"}

// checkRepaired reads the log since its last run, and fails for lines that no allowance covers.
func (e *engine) checkRepaired(tb testing.TB) {
	tb.Helper()
	b, err := os.ReadFile(e.log())
	if err != nil {
		tb.Errorf("%s: %v", e.name, err)
		return
	}
	e.seen.mu.Lock()
	defer e.seen.mu.Unlock()
	fresh := string(b[e.seen.read:])
	e.seen.read = len(b)
	for l := range strings.Lines(fresh) {
		if !strings.Contains(l, " plugin=") {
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
				tb.Errorf("%s: nothing was broken, and the plugin says: %s", e.name, what)
				break
			}
			e.seen.allowed[i].seen = append(e.seen.allowed[i].seen, what)
			break
		}
	}
}

// checkAllowed ends all allowances, and fails if one was not needed.
func (e *engine) checkAllowed(tb testing.TB) {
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
			tb.Errorf("%s: %d lines with %q, want %d at least: %s: %q", e.name, len(a.seen), a.what, a.least, a.why, a.seen)
		}
		if len(a.seen) == 0 {
			continue
		}
		note("allowed in %s: %d of %d lines with %q: %s", tb.Name(), len(a.seen), a.most, a.what, a.why)
	}
}

// checkIdle makes every plugin of the host compare the kernel with its records, and fails if there
// is anything to repair. It ends the allowances.
func (e *engine) checkIdle(tb testing.TB) {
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
		s, err := p.status()
		if err != nil || s.Drift.Error != "" || s.Drift.RepairedAt.After(woken) {
			tb.Errorf("%s: nothing was broken, and %s repaired %q: %v %s", e.name, p.plugin, s.Drift.Repaired, err, s.Drift.Error)
		}
	}
	e.checkRepaired(tb)
}

// reconcileNow makes every plugin of the host reconcile now, and returns the start time.
func (e *engine) reconcileNow(tb testing.TB) (woken time.Time) {
	tb.Helper()
	woken = time.Now()
	for _, p := range e.plugins(tb) {
		err := p.wake(tb)
		if err == nil {
			err = waittest.Poll(func() error {
				s, err := p.status()
				if err == nil && !s.Drift.Checked.After(woken) {
					err = fmt.Errorf("it last did at %v, woken at %v", s.Drift.Checked, woken)
				}
				return err
			})
		}
		if err != nil {
			tb.Errorf("%s: %s does not look at the kernel: %v", e.name, p.plugin, err)
		}
	}
	return woken
}

// wake triggers a reconciliation by deleting a temporary set from the plugin's table, as another program might. Without
// networks there is no table, so it creates and deletes one, which the plugin notices too.
func (e *engine) wake(tb testing.TB) error {
	tb.Helper()
	s, err := e.status()
	if err != nil {
		return err
	}
	table := "weft"
	if s.Instance != "local" {
		table = "weft_" + s.Instance
	}
	set := "set inet " + table + " woken"
	_, err = output(e.inNet("nft", "add "+set+" { type inet_service; }; delete "+set))
	if err != nil && strings.Contains(err.Error(), "No such file") {
		_, err = output(e.inNet("nft", "create table inet "+table+"; delete table inet "+table))
	}
	return err
}

// checkSettled runs at the end of every test with a host.
func (e *engine) checkSettled(tb testing.TB) {
	tb.Helper()
	switch {
	case tb.Failed() || tb.Skipped(): // Checking the leftovers of a failed or skipped test would add nothing.
		return
	case e.gone != "":
		note("not looked at after %s: %s: %s", tb.Name(), e.name, e.gone)
		return
	}
	e.checkIdle(tb)
	e.checkAddresses(tb)
}

// lose cuts the power of a host that does not return.
func (e *engine) lose(tb testing.TB, why string) {
	tb.Helper()
	e.gone = why
	if err := e.off(); err != nil {
		tb.Fatal(err)
	}
	_ = e.daemon.Wait() // dockerd was killed with the machine.
}

// plugins returns weft's plugins on the host, each as an engine. A plugin that has run and is
// disabled is an error: the engine disables plugins that crash.
func (e *engine) plugins(tb testing.TB) (list []*engine) {
	tb.Helper()
	var all []struct {
		ID, Name string
		Enabled  bool
	}
	if err := e.get("/plugins", &all); err != nil {
		tb.Errorf("%s: %v", e.name, err)
	}
	for _, x := range all {
		p := &engine{machine: e.machine, lan: e.lan, client: e.client, seen: e.seen, plugin: strings.TrimSuffix(x.Name, ":latest")}
		if !x.Enabled {
			if b, err := os.ReadFile(e.log()); err != nil || bytes.Contains(b, []byte(" plugin="+x.ID)) {
				tb.Errorf("%s: plugin %s is disabled: %v", e.name, x.Name, err)
			}
			continue
		}
		list = append(list, p)
	}
	return list
}

// engineNetwork has the fields of an engine's network that tests use.
type engineNetwork struct {
	ID     string `json:"Id"`
	Name   string
	Scope  string
	Driver string
	IPAM   struct {
		Driver string
		Config []struct {
			Subnet, Gateway string
			Aux             map[string]string `json:"AuxiliaryAddresses"`
		}
		Options map[string]string
	}
	Containers map[string]struct{ IPv4Address, IPv6Address string }
}

// held returns the addresses that the engine has from a plugin, by subnet: those of containers,
// gateways and others. It is nil for subnets that a swarm allocates, because the swarm's leader
// releases them; if the leader changes, later or never.
func (e *engine) held() (map[string][]string, error) {
	var all []engineNetwork
	if err := e.get("/networks", &all); err != nil {
		return nil, err
	}
	has := map[string][]string{}
	var swarm []string
	for _, n := range all {
		if n.IPAM.Driver != e.plugin+":latest" {
			continue
		}
		if n.Scope == "swarm" {
			for _, c := range n.IPAM.Config {
				swarm = append(swarm, c.Subnet)
			}
			continue
		}
		if err := e.get("/networks/"+n.ID, &n); err != nil {
			return nil, err
		}
		tenant := n.IPAM.Options["tenant"] // a tenant's subnets are listed after its name
		var addrs []string
		for _, c := range n.IPAM.Config {
			for _, a := range c.Aux {
				addrs = append(addrs, a)
			}
			if c.Gateway != "" {
				addrs = append(addrs, c.Gateway)
			}
			has[tenant+c.Subnet] = append(has[tenant+c.Subnet], "") // Record the subnet even if it has no addresses.
		}
		for _, c := range n.Containers {
			addrs = append(addrs, c.IPv4Address, c.IPv6Address)
		}
		for _, a := range addrs {
			a, _, _ = strings.Cut(a, "/")
			ip, err := netip.ParseAddr(a)
			if err != nil {
				continue // The container has no address of this family.
			}
			for _, c := range n.IPAM.Config {
				if netip.MustParsePrefix(c.Subnet).Contains(ip) {
					has[tenant+c.Subnet] = append(has[tenant+c.Subnet], ip.String())
				}
			}
		}
	}
	for subnet, addrs := range has {
		slices.Sort(addrs)
		has[subnet] = slices.DeleteFunc(slices.Compact(addrs), func(a string) bool { return a == "" })
	}
	for _, subnet := range swarm {
		has[subnet] = nil
	}
	return has, nil
}

// leaks returns how many addresses each plugin counts as used that have no owner, and describes the
// differences.
func (e *engine) leaks(tb testing.TB) (n int, err error) {
	tb.Helper()
	for _, p := range e.plugins(tb) {
		has, err2 := p.held()
		s, err3 := p.status()
		if err := errors.Join(err2, err3); err != nil {
			return n, err
		}
		for _, x := range s.Pools {
			addrs, ok := has[addressspace.TenantOf(x.Space)+x.Pool]
			if x.Space == "weft-global" || ok && addrs == nil {
				continue
			}
			// For most DHCP networks, the engine has 0.0.0.0/0 instead of their subnet, and for some of an address server.
			if has["0.0.0.0/0"] != nil && !ok && (x.DHCP != nil || x.Server != nil) {
				continue
			}
			if !ok {
				n += x.Used
				err = errors.Join(err, fmt.Errorf("%s: the engine has no network with pool %s, of which %d addresses are in use", e.name, x.Pool, x.Used))
				continue
			}
			// The engine does not show a gateway that no one configured. In a shared space,
			// the gateway belongs to all hosts.
			addrs = slices.DeleteFunc(slices.Clone(addrs), func(a string) bool { return a == x.Gateway })
			if x.Gateway != "" && x.UsedByAll == 0 {
				addrs = append(addrs, x.Gateway)
			}
			if x.Server != nil { // Its IPv6 gateway may be the subnet's own address or link-local, which the pool does not count.
				addrs = slices.DeleteFunc(addrs, func(a string) bool { return strings.HasPrefix(x.Pool, a+"/") || strings.HasPrefix(a, "fe80:") })
			}
			// With DHCP, the gateway is the router's address, which is not leased and not counted as used.
			if x.DHCP != nil && x.Used == len(addrs)-1 && len(x.DHCP.Leases) == x.Used {
				continue
			}
			if x.Used != len(addrs) {
				n += x.Used - len(addrs)
				err = errors.Join(err, fmt.Errorf("%s: %d addresses of pool %s are in use, the engine knows %d: %v", e.name, x.Used, x.Pool, len(addrs), addrs))
			}
		}
	}
	return n, err
}

// checkAddresses waits until each used address has an owner. This takes seconds or, after the
// plugin was killed, the documented two minutes.
func (e *engine) checkAddresses(tb testing.TB) {
	tb.Helper()
	e.seen.mu.Lock()
	killed := e.seen.killed
	e.seen.mu.Unlock()
	poll := waittest.Poll
	if !killed.IsZero() {
		poll = pollLong
	}
	start, most := time.Now(), 0
	err := poll(func() error {
		n, err := e.leaks(tb)
		most = max(most, n)
		return err
	})
	if err != nil {
		tb.Errorf("addresses leaked: %v", err)
	}
	if most > 0 && !killed.IsZero() {
		note("%s: %d addresses were nobody's after a kill, none %v later", tb.Name(), most, time.Since(start).Round(time.Second))
	}
}
