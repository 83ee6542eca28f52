//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// weft marks its links with the letters "weft", and its routes with "w".
const (
	linkGroup     = "2003134068"
	routeProtocol = "119"
)

// link is one interface as "ip -d -j" prints it, with the fields that tests use.
type link struct {
	Name        string `json:"ifname"`
	Group       string `json:"group"`
	Master      string `json:"master"`
	Promiscuity int    `json:"promiscuity"`
	Addrs       []struct {
		Local string `json:"local"`
	} `json:"addr_info"`
	Info struct {
		Kind string `json:"info_kind"`
	} `json:"linkinfo"`
}

func (e *engine) links(tb testing.TB) []link {
	tb.Helper()
	var all []link
	if err := json.Unmarshal([]byte(e.net(tb, "ip", "-d", "-j", "addr", "show")), &all); err != nil {
		tb.Fatal(err)
	}
	return all
}

// bridge returns the host's link that has the address with this symbolic name.
func (w *world) bridge(symbol string) (link, error) {
	for _, l := range w.e.links(w) {
		for _, a := range l.Addrs {
			if a.Local == w.address[symbol] {
				return l, nil
			}
		}
	}
	return link{}, fmt.Errorf("no link has the address of %s", symbol)
}

// publishedPort returns the host port that was chosen for a container's port. The engine shows
// those of its own drivers, and the plugin's status those of weft.
func (w *world) publishedPort(container string, port uint16) (uint16, error) {
	if w.driver != ours {
		out, err := w.e.docker("port", container, fmt.Sprint(port))
		if err != nil {
			return 0, err
		}
		first, _, _ := strings.Cut(out, "\n")
		n, err := strconv.ParseUint(first[strings.LastIndex(first, ":")+1:], 10, 16)
		return uint16(n), err
	}
	return w.e.oursPort(w, w.address[container], port)
}

// oursPort returns the host port that leads to a container's port, from the plugin's status.
func (e *engine) oursPort(tb testing.TB, addr string, port uint16) (uint16, error) {
	tb.Helper()
	want := netip.AddrPortFrom(netip.MustParseAddr(addr), port).String()
	s, err := e.status()
	if err != nil {
		return 0, err
	}
	for _, ep := range s.Endpoints {
		for _, p := range ep.Ports {
			if p.Container != want {
				continue
			}
			if h, err := netip.ParseAddrPort(p.Host); err == nil {
				return h.Port(), nil
			}
		}
	}
	return 0, fmt.Errorf("status has no port that leads to %s", want)
}

// status has the fields of "weft status --json" that tests use.
type status struct {
	Version  string
	Instance string
	Phase    string
	Error    string
	Networks []struct {
		ID, Link, Mode string
		MTU            int
		Subnets        []struct{ Pool string }
		Services       []string
		Options        map[string]string
	}
	Endpoints []struct {
		ID, Network, Link, State string
		Addresses                []string
		Ports                    []published
	}
	Pools     []pool
	Unclaimed []string
	Drift     struct {
		Checked    time.Time
		Error      string
		Repaired   []string
		RepairedAt time.Time
	}
}

// published has the fields of one published port.
type published struct {
	Proto, Host, Container string
	More                   int
}

// pool has the fields of one pool that tests use.
type pool struct {
	ID, Space, Pool, Gateway string
	Used, UsedByAll          int
	Server                   *struct{} // nil without an address server
	DHCP                     *struct {
		Leases []struct{ Address string }
	}
}

// printedStatus returns the status from `weft status --json`, which has the same form for the plugins of all releases.
func (e *engine) printedStatus(tb testing.TB) (status, error) {
	tb.Helper()
	var s status
	out, err := output(e.inside(suite.weft, "status", "--json", "--socket", filepath.Join(e.state(tb), "admin.sock")))
	if err != nil && out == "" { // A nonzero exit code with output only reports problems.
		return s, err
	}
	if err := json.Unmarshal([]byte(out), &s); err != nil {
		return s, fmt.Errorf("%w in %s", err, out)
	}
	return s, nil
}

// checkClean waits until nothing is left of removed networks. It has to wait because the engine's last call may still
// be pending.
func (e *engine) checkClean(tb testing.TB) {
	tb.Helper()
	e.checkCleanWith(tb, waittest.Poll)
}

// checkCleanAfterKill is checkClean after a kill that may have interrupted the start of containers. The engine does
// not know their endpoints, and the plugin deletes them with the first reconciliation after a minute.
func (e *engine) checkCleanAfterKill(tb testing.TB) {
	tb.Helper()
	e.checkCleanWith(tb, pollLong)
}

func (e *engine) checkCleanWith(tb testing.TB, poll func(func() error) error) {
	tb.Helper()
	err := poll(func() error {
		// The records cost much less to read than the kernel's objects.
		left := e.recorded(tb)
		if len(left) == 0 {
			left = e.remains(tb)
		}
		if len(left) > 0 {
			return errors.New("\n  " + strings.Join(left, "\n  "))
		}
		return nil
	})
	if err != nil {
		tb.Errorf("left behind: %v", err)
		return
	}
	e.checkRepaired(tb)
}

// remains returns the plugin's objects, except the permanent ones: an empty table and the rule in FORWARD.
func (e *engine) remains(tb testing.TB) []string {
	tb.Helper()
	var left []string
	for _, l := range e.links(tb) {
		// weft's VLAN interfaces have names that the user chose.
		if strings.HasPrefix(l.Name, "wf") || l.Group == linkGroup {
			left = append(left, "link "+l.Name)
		}
	}
	for _, family := range []string{"-4", "-6"} {
		for r := range strings.Lines(e.net(tb, "ip", family, "route", "show", "table", "all", "proto", routeProtocol)) {
			left = append(left, "route "+strings.TrimSpace(r))
		}
	}
	left = append(left, e.elements(tb)...)
	for l := range strings.Lines(e.net(tb, "nft", "list", "tables", "netdev")) {
		if strings.Contains(l, "weft") {
			left = append(left, strings.TrimSpace(l))
		}
	}
	for _, program := range []string{"iptables-save", "ip6tables-save"} {
		var rules []string
		table := ""
		for l := range strings.SplitSeq(e.net(tb, program), "\n") {
			if name, ok := strings.CutPrefix(l, "*"); ok {
				table = name
			} else if strings.Contains(l, "weft") {
				rules = append(rules, table+" "+l)
			}
		}
		slices.Sort(rules)
		if len(slices.Compact(slices.Clone(rules))) != len(rules) {
			left = append(left, fmt.Sprintf("%s: more than one rule of an instance: %q", program, rules))
		}
	}
	return append(left, e.recorded(tb)...)
}

// recorded returns the objects in the plugin's status, and its errors.
func (e *engine) recorded(tb testing.TB) (left []string) {
	tb.Helper()
	s, err := e.status()
	if err != nil {
		return []string{err.Error()}
	}
	for _, n := range s.Networks {
		left = append(left, "record of network "+n.ID)
	}
	for _, x := range s.Endpoints {
		left = append(left, fmt.Sprintf("record of endpoint %s, %s", x.ID, x.State))
	}
	for _, p := range s.Pools {
		left = append(left, "pool "+p.ID)
	}
	if s.Drift.Error != "" {
		left = append(left, "drift: "+s.Drift.Error)
	}
	return left
}

// elements returns the elements of the sets and maps in all instances' nftables tables.
func (e *engine) elements(tb testing.TB) (all []string) {
	tb.Helper()
	for l := range strings.Lines(e.net(tb, "nft", "list", "tables", "inet")) {
		if _, name, ok := strings.Cut(strings.TrimSpace(l), "table inet "); ok && strings.HasPrefix(name, "weft") {
			all = append(all, e.elementsOf(tb, name)...)
		}
	}
	return all
}

func (e *engine) elementsOf(tb testing.TB, table string) []string {
	tb.Helper()
	out, err := output(e.inNet("nft", "-j", "list", "table", "inet", table))
	if err != nil {
		if strings.Contains(err.Error(), "No such file") {
			return nil
		}
		tb.Fatal(err)
	}
	type set struct {
		Name string
		Elem []json.RawMessage
	}
	var doc struct {
		Nftables []struct{ Set, Map *set }
	}
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		tb.Fatal(err)
	}
	var all []string
	for _, x := range doc.Nftables {
		for _, s := range []*set{x.Set, x.Map} {
			// Skip the permanent sets. The set guard keeps the host from routing foreign traffic if weft turned on
			// forwarding. Forwarding is never turned off again, so the elements that lift the guard stay too. The set
			// uplinks has bridges of the host, whose elements stay as long as the bridges exist.
			if s == nil || s.Name == "guard" || s.Name == "lifted" || s.Name == "uplinks" {
				continue
			}
			for _, el := range s.Elem {
				all = append(all, fmt.Sprintf("element %s %s", s.Name, el))
			}
		}
	}
	return all
}

// checkAgrees compares the status with the kernel's links, in both directions.
func (e *engine) checkAgrees(tb testing.TB) {
	tb.Helper()
	var wrong []string
	waittest.For(tb, "status agrees with the kernel", func() error {
		wrong = e.disagreements(tb)
		if len(wrong) > 0 {
			return errors.New(strings.Join(wrong, "; "))
		}
		return nil
	})
	e.checkIdle(tb)
	e.checkAddresses(tb)
}

func (e *engine) disagreements(tb testing.TB) []string {
	tb.Helper()
	s, err := e.status()
	if err != nil {
		return []string{err.Error()}
	}
	var wrong []string
	have := map[string]link{}
	for _, l := range e.links(tb) {
		have[l.Name] = l
	}
	want := map[string]string{} // want maps each link to its master
	bridges := map[string]string{}
	for _, n := range s.Networks {
		want[n.Link] = ""
		if n.Mode == "bridge" || n.Mode == "overlay" { // With macvlan and ipvlan, the endpoints' links are in the containers.
			bridges[n.ID] = n.Link
		}
		switch n.Options["encrypted"] { // All encrypted networks of one kind share a device.
		case "wireguard":
			want["wfw77656674"] = ""
		case "ipsec":
			want["wfwi77656674"] = ""
		}
		if n.Mode == "overlay" {
			want["wfx"+strings.TrimPrefix(n.Link, "wfb")] = n.Link
		}
		// The host sub-interface exists only while it is in use.
		if own := "wfs" + n.ID[:12]; have[own].Name != "" {
			want[own] = ""
		}
	}
	for _, x := range s.Endpoints {
		if x.State == "up" && bridges[x.Network] != "" {
			want[x.Link] = bridges[x.Network]
		}
		// The container's end of the veth pair stays on the host until Join, or for a minute if the start was
		// interrupted.
		if end := "wfc" + x.ID[:12]; have[end].Name != "" {
			want[end] = ""
		}
	}
	for name, master := range want {
		if l, ok := have[name]; !ok {
			wrong = append(wrong, "no link "+name)
		} else if l.Master != master {
			wrong = append(wrong, fmt.Sprintf("%s is in %q, not in %q", name, l.Master, master))
		}
	}
	for name := range have {
		if _, ok := want[name]; !ok && strings.HasPrefix(name, "wf") {
			wrong = append(wrong, "unknown link "+name)
		}
	}
	if s.Drift.Error != "" {
		wrong = append(wrong, "drift: "+s.Drift.Error)
	}
	return wrong
}
