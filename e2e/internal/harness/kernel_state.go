//go:build e2e

package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// weft marks its links with the letters "weft", and its routes with "w".
const (
	linkGroup     = "2003134068"
	RouteProtocol = "119"
)

// Link is one interface as "ip -d -j" prints it, with the fields that tests use.
type Link struct {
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

func (e *Engine) Links(tb testing.TB) []Link {
	tb.Helper()
	var all []Link
	if err := json.Unmarshal([]byte(e.Net(tb, "ip", "-d", "-j", "addr", "show")), &all); err != nil {
		tb.Fatal(err)
	}
	return all
}

// CheckClean waits until nothing is left of removed networks. It has to wait because the engine's last call may still
// be pending.
func (e *Engine) CheckClean(tb testing.TB) {
	tb.Helper()
	e.checkCleanWith(tb, waittest.Poll)
}

// CheckCleanAfterKill is CheckClean after a kill that may have interrupted the start of containers. The engine does
// not know their endpoints, and the plugin deletes them with the first reconciliation after a minute.
func (e *Engine) CheckCleanAfterKill(tb testing.TB) {
	tb.Helper()
	e.checkCleanWith(tb, pollLong)
}

func (e *Engine) checkCleanWith(tb testing.TB, poll func(func() error) error) {
	tb.Helper()
	err := poll(func() error {
		// The records cost much less to read than the kernel's objects.
		left := e.recorded(tb)
		if len(left) == 0 {
			left = e.Remains(tb)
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

// Remains returns the plugin's objects, except the permanent ones: an empty table and the rule in FORWARD.
func (e *Engine) Remains(tb testing.TB) []string {
	tb.Helper()
	var left []string
	for _, l := range e.Links(tb) {
		// weft's VLAN interfaces have names that the user chose.
		if strings.HasPrefix(l.Name, "wf") || l.Group == linkGroup {
			left = append(left, "link "+l.Name)
		}
	}
	for _, family := range []string{"-4", "-6"} {
		for r := range strings.Lines(e.Net(tb, "ip", family, "route", "show", "table", "all", "proto", RouteProtocol)) {
			left = append(left, "route "+strings.TrimSpace(r))
		}
	}
	left = append(left, e.elements(tb)...)
	for l := range strings.Lines(e.Net(tb, "nft", "list", "tables", "netdev")) {
		if strings.Contains(l, "weft") {
			left = append(left, strings.TrimSpace(l))
		}
	}
	for _, program := range []string{"iptables-save", "ip6tables-save"} {
		var rules []string
		table := ""
		for l := range strings.SplitSeq(e.Net(tb, program), "\n") {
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
func (e *Engine) recorded(tb testing.TB) (left []string) {
	tb.Helper()
	s, err := e.Status()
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
func (e *Engine) elements(tb testing.TB) (all []string) {
	tb.Helper()
	for l := range strings.Lines(e.Net(tb, "nft", "list", "tables", "inet")) {
		if _, name, ok := strings.Cut(strings.TrimSpace(l), "table inet "); ok && strings.HasPrefix(name, "weft") {
			all = append(all, e.elementsOf(tb, name)...)
		}
	}
	return all
}

func (e *Engine) elementsOf(tb testing.TB, table string) []string {
	tb.Helper()
	out, err := Output(e.InNet("nft", "-j", "list", "table", "inet", table))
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
			// forwarding. It can outlast the last container, as can the sets lifted and yielding. The set
			// uplinks has bridges of the host, whose elements stay as long as the bridges exist.
			if s == nil || s.Name == "guard" || s.Name == "lifted" || s.Name == "uplinks" || s.Name == "mdns_filtered" ||
				s.Name == "engine_bridges" || s.Name == "yielding" {
				continue
			}
			for _, el := range s.Elem {
				all = append(all, fmt.Sprintf("element %s %s", s.Name, el))
			}
		}
	}
	return all
}

// CheckAgrees compares the status with the kernel's links, in both directions.
func (e *Engine) CheckAgrees(tb testing.TB) {
	tb.Helper()
	var wrong []string
	waittest.For(tb, "status agrees with the kernel", func() error {
		wrong = e.disagreements(tb)
		if len(wrong) > 0 {
			return errors.New(strings.Join(wrong, "; "))
		}
		return nil
	})
	e.CheckIdle(tb)
	e.CheckAddresses(tb)
}

func (e *Engine) disagreements(tb testing.TB) []string {
	tb.Helper()
	s, err := e.Status()
	if err != nil {
		return []string{err.Error()}
	}
	var wrong []string
	have := map[string]Link{}
	for _, l := range e.Links(tb) {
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
