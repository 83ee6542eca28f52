package hoststatus

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/proxy/egress"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/overlay"
)

// These are the phases of a plugin's process.
const (
	Recovering = "recovering" // the engine's calls wait until recovery ends
	Serving    = "serving"
	Failed     = "failed" // the engine's calls fail with Host.Error
)

// Host is the plugin's response to `weft status`, and the output of --json. Its form is stable: fields are added, never
// renamed.
type Host struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`
	Instance string `json:"instance"` // the value of the INSTANCE setting
	Phase    string `json:"phase"`
	Error    string `json:"error,omitempty"` // why the plugin failed
	// HostID identifies this instance to other hosts and to address servers.
	HostID string `json:"hostID,omitempty"`
	// FormerDUIDs has the DUIDs that this host's disk had in other machines, the newest first.
	FormerDUIDs []string `json:"formerDUIDs,omitempty"`
	// RegistrationDeclined is set if the plugin declined to register at its start, because Docker still had the driver.
	RegistrationDeclined bool `json:"registrationKept,omitempty"`
	// Failing lists the background tasks that ended and are being restarted, with the reasons.
	Failing []string `json:"failing"`
	// WriteError says why the records cannot be written.
	WriteError string `json:"writeError,omitempty"`
	// EndpointsLost is set if the records of endpoints were lost since the host started.
	EndpointsLost bool `json:"endpointsLost,omitempty"`
	// Unserved says why metrics and the web page are not served, although METRICS is set.
	Unserved string `json:"unserved,omitempty"`
	// WrongSettings has a line for each wrong setting that does not stop the plugin, with what happens instead.
	WrongSettings []string `json:"wrong_settings,omitempty"`
	// ReplacedForwardRules lists the iptables programs in whose FORWARD chain the plugin has, since it started, replaced
	// a rule that had lost its mark match.
	ReplacedForwardRules []string `json:"replacedForwardRules,omitempty"`
	// DNSServers lists the servers to which weft's DNS forwards queries. It is nil if the plugin does not report them.
	DNSServers []string `json:"dnsServers,omitzero"`
	status.Status
	Pools []poolstatus.Pool `json:"pools"`
	// SavedBindings lists the saved bindings: the addresses that container names had in removed networks.
	SavedBindings []poolstatus.SavedBinding `json:"keptNames,omitempty"`
	// IdleLeases lists the addresses that DHCP servers hold for stopped or removed containers.
	IdleLeases []poolstatus.IdleLease `json:"idleLeases,omitempty"`
	// StaticRanges lists the addresses of `weft address static`.
	StaticRanges []poolstatus.StaticRange `json:"staticRanges,omitempty"`
	// DisplacedNames lists the names whose address the user has given to another container.
	DisplacedNames []poolstatus.DisplacedName `json:"displacedNames,omitempty"`
	// Pins has the addresses of `weft address pin`.
	Pins []poolstatus.Pin `json:"pins,omitempty"`
	// Unreleased says which removed networks an address server still has, and why.
	Unreleased []string `json:"unreleased,omitempty"`
	// DHCP counts lease events since the plugin started, including those of removed pools.
	DHCP    leases.Counts  `json:"dhcp"`
	Cluster overlay.Status `json:"cluster"`
	// Refused lists the recent refusals on networks with egress_allow.
	Refused []egress.Refusal `json:"refused"`
	// RefusedTotal counts refusals since the plugin started, by network ID.
	RefusedTotal map[string]uint64 `json:"refused_total"`

	// Installation is set by whoever prints advice. Only the command can find out a managed plugin's name.
	Installation remedy.Installation `json:"-"`

	Now time.Time `json:"-"` // the reference time for ages; zero means the time of printing
}

// Empty returns an empty status in which no list is nil.
func Empty() Host {
	h := Host{Phase: Recovering, Failing: []string{}, Pools: []poolstatus.Pool{}, Refused: []egress.Refusal{}, RefusedTotal: map[string]uint64{}}
	h.Networks, h.Endpoints, h.Drift.Repaired, h.Unclaimed = []status.Network{}, []status.Endpoint{}, []string{}, []string{}
	h.Guard = []string{}
	h.Cluster = overlay.Status{Peers: []cluster.Peer{}, Conflicts: []string{}, Disputes: []cluster.Conflict{}, Warnings: []cluster.Warning{}}
	return h
}

// SetFailed records the failed background tasks. The error of the task named metrics goes to Unserved, because networks
// work without that task.
func (d *Host) SetFailed(loops map[string]error, metrics string) {
	for _, name := range slices.Sorted(maps.Keys(loops)) {
		if name == metrics {
			d.Unserved = loops[name].Error()
		} else {
			d.Failing = append(d.Failing, fmt.Sprintf("%s: %v", name, loops[name]))
		}
	}
}
