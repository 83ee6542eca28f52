package overview

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/egress"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/report"
	"github.com/weftnet/weft/overlay"
)

// The phases of a plugin's process.
const (
	Recovering = "recovering" // calls wait
	Serving    = "serving"
	Failed     = "failed" // calls fail with the error
)

// Host is the plugin's answer to `weft status`, and the output of --json. Its form is stable:
// fields are added, never renamed.
type Host struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`
	Instance string `json:"instance"` // setting INSTANCE
	Phase    string `json:"phase"`
	Error    string `json:"error,omitempty"` // why it failed
	// Failing lists the loops that ended and are being restarted, with the reasons.
	Failing []string `json:"failing"`
	// Unserved is why there are no metrics and no page, although METRICS is set.
	Unserved string `json:"unserved,omitempty"`
	status.Status
	Pools []report.Pool `json:"pools"`
	// Unreleased says which removed networks an address server still has, and why.
	Unreleased []string `json:"unreleased,omitempty"`
	// DHCP counts what happened to leases since the plugin started, also those of removed pools.
	DHCP    leases.Counts  `json:"dhcp"`
	Cluster overlay.Status `json:"cluster"`
	// Refused lists the recent refusals on networks with egress_allow.
	Refused []egress.Refusal `json:"refused"`
	// RefusedTotal counts refusals since the plugin started, by network ID.
	RefusedTotal map[string]uint64 `json:"refused_total"`

	Now time.Time `json:"-"` // the reference for ages; zero: the time of printing
}

// Empty returns an empty status in which no list is nil.
func Empty() Host {
	h := Host{Phase: Recovering, Failing: []string{}, Pools: []report.Pool{}, Refused: []egress.Refusal{}, RefusedTotal: map[string]uint64{}}
	h.Networks, h.Endpoints, h.Drift.Repaired, h.Unclaimed = []status.Network{}, []status.Endpoint{}, []string{}, []string{}
	h.Cluster = overlay.Status{Peers: []cluster.Peer{}, Conflicts: []string{}, Disputes: []cluster.Conflict{}, Troubles: []cluster.Trouble{}}
	return h
}

// SetFailed records the failed loops. The loop named metrics goes to Unserved, because networks work without it.
func (d *Host) SetFailed(loops map[string]error, metrics string) {
	for _, name := range slices.Sorted(maps.Keys(loops)) {
		if name == metrics {
			d.Unserved = loops[name].Error()
		} else {
			d.Failing = append(d.Failing, fmt.Sprintf("%s: %v", name, loops[name]))
		}
	}
}
