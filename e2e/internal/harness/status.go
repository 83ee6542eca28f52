//go:build e2e

package harness

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Status has the fields of "weft status --json" that tests use.
type Status struct {
	Version  string
	Instance string
	Phase    string
	Error    string
	Cluster  struct{ KeyPending bool }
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
		Ports                    []Published
	}
	RemovedPolicies []struct{ Name string }
	Pools           []pool
	StaticRanges    []struct{ Range string }
	Unclaimed       []string
	Drift           struct {
		Checked    time.Time
		Error      string
		Repaired   []string
		RepairedAt time.Time
	}
}

// Published has the fields of one published port.
type Published struct {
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

// Status requests the document of "weft status --json" from the plugin's admin socket.
func (e *Engine) Status() (Status, error) {
	var s Status
	var p struct{ ID string }
	if err := e.Get("/plugins/"+e.Plugin+"/json", &p); err != nil {
		return s, err
	}
	// The admin socket's real path exceeds the length limit of connect(2).
	dir, err := os.Open(e.File(e.Data(), "plugins", p.ID, "propagated-mount"))
	if err != nil {
		return s, err
	}
	defer func() { _ = dir.Close() }()
	err = getJSON(fmt.Sprintf("/proc/self/fd/%d/admin.sock", dir.Fd()), "/v1/status", &s)
	return s, err
}

// PrintedStatus returns the status from `weft status --json`, which has the same form for the plugins of all releases.
func (e *Engine) PrintedStatus(tb testing.TB) (Status, error) {
	tb.Helper()
	var s Status
	out, err := Output(e.Inside(Suite.Weft, "status", "--json", "--socket", filepath.Join(e.State(tb), "admin.sock")))
	if err != nil && out == "" { // A nonzero exit code with output only reports problems.
		return s, err
	}
	if err := json.Unmarshal([]byte(out), &s); err != nil {
		return s, fmt.Errorf("%w in %s", err, out)
	}
	return s, nil
}

// PublishedPort returns the host port that leads to a container's port, from the plugin's status.
func (e *Engine) PublishedPort(tb testing.TB, addr string, port uint16) (uint16, error) {
	tb.Helper()
	want := netip.AddrPortFrom(netip.MustParseAddr(addr), port).String()
	s, err := e.Status()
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
