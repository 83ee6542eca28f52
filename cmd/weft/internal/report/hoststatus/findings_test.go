package hoststatus

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// Every problem in the status becomes a finding, and the most severe finding comes first.
func TestEveryStatusProblemBecomesAFinding(t *testing.T) {
	for want, change := range map[health.Code]func(*Host){
		"":                      func(*Host) {},
		health.PluginFailed:     func(h *Host) { h.Phase, h.Error = Failed, errors.ErrUnsupported.Error() },
		health.TaskEnded:        func(h *Host) { h.SetFailed(map[string]error{"leases": errors.New("panic")}, "METRICS") },
		health.MetricsUnserved:  func(h *Host) { h.SetFailed(map[string]error{"METRICS": errors.New("port")}, "METRICS") },
		health.SettingWrong:     func(h *Host) { h.WrongSettings = []string{`GRACE="x": not a duration`} },
		health.IdentityChanged:  func(h *Host) { h.FormerDUIDs = []string{"0004"} },
		health.RepairIncomplete: func(h *Host) { h.Drift.Error = "busy" },
		health.RepairRepeating:  func(h *Host) { h.Drift.Repeating = []string{"bridge wfx: set up"} },
		health.Unclaimed:        func(h *Host) { h.Unclaimed = []string{"bridge wfx"} },
		health.ParentRenumbered: func(h *Host) { h.Networks = []status.Network{{ID: "n", Warning: "moved", Renumbered: true}} },
		health.NamesUnserved: func(h *Host) {
			h.Networks = []status.Network{{ID: "n", Warning: "no socket", Options: map[string]string{"dns": "true"}}}
		},
		health.NetworkCut:         func(h *Host) { h.Networks = []status.Network{{ID: "n", Warning: "parent eth0 is down"}} },
		health.EndpointLost:       func(h *Host) { h.Endpoints = []status.Endpoint{{ID: "e", State: "up"}, {ID: "f", State: "lost"}} },
		health.PortWaiting:        func(h *Host) { h.Endpoints = []status.Endpoint{{ID: "e", Ports: []status.Port{{}, {Waiting: true}}}} },
		health.PortBlocked:        func(h *Host) { h.Endpoints = []status.Endpoint{{BlockedPorts: make([]status.BlockedPort, 1)}} },
		health.AddressConflict:    func(h *Host) { h.Endpoints = []status.Endpoint{{Conflicts: make([]status.Conflict, 1)}} },
		health.ContainerRunsTwice: func(h *Host) { h.Endpoints = []status.Endpoint{{Conflicts: []status.Conflict{{Copy: true}}}} },
		health.ContainerGaveWay:   func(h *Host) { h.Endpoints = []status.Endpoint{{Conflicts: []status.Conflict{{GaveWay: true}}}} },
		health.PortLost:           func(h *Host) { h.Endpoints = []status.Endpoint{{ID: "e", ClosedPorts: []string{"8080:80"}}} },
		health.DNSStillOpen:       func(h *Host) { h.Endpoints = []status.Endpoint{{DNSAfterRestart: status.DNSCloses}} },
		health.SenderRefused:      func(h *Host) { h.Endpoints = []status.Endpoint{{ID: "e", Refused: map[string]uint64{"arp": 3}}} },
		health.SenderUnchecked:    func(h *Host) { h.Networks = []status.Network{{ID: "n", Unchecked: true}} },
		health.PoolFull:           func(h *Host) { h.Pools = []poolstatus.Pool{{Warning: "nearly full"}} },
		health.DHCPFallback:       func(h *Host) { h.Pools = []poolstatus.Pool{{Fallback: 1, Warning: "no server answered"}} },
		health.AddressStranded:    func(h *Host) { h.Pools = []poolstatus.Pool{{Stranded: []netip.Addr{netip.IPv6Loopback()}}} },
		health.AddressChanged:     func(h *Host) { h.Pools = []poolstatus.Pool{{Changes: make([]poolstatus.AddressChange, 1)}} },
		health.LeaseRefused: func(h *Host) {
			h.Pools = []poolstatus.Pool{{DHCP: &leases.Status{Leases: []leases.LeaseStatus{{LastError: "refused", Refused: true}}}}}
		},
		health.LeaseFailing: func(h *Host) {
			h.Pools = []poolstatus.Pool{{DHCP: &leases.Status{Leases: []leases.LeaseStatus{{}, {LastError: "it says no"}}}}}
		},
		health.HostUnreachable: func(h *Host) { h.Cluster.Peers = []cluster.Peer{{Name: "a"}, {Name: "b", Unreachable: at}} },
		health.HostRelayed:     func(h *Host) { h.Cluster.Peers = []cluster.Peer{{Name: "b", Relay: &cluster.Detour{By: "c"}}} },
		health.HostIndirect:    func(h *Host) { h.Cluster.Peers = []cluster.Peer{{Name: "b", Indirect: at}} },
		health.HostAlone:       func(h *Host) { h.Cluster.Alone = at },
		health.HostRefused:     func(h *Host) { h.Cluster.Warnings = []cluster.Warning{{Peer: "b", Reason: "another password"}} },
		health.HostForgotten:   func(h *Host) { h.Cluster.Warnings = []cluster.Warning{{Peer: "b", Forgotten: true}} },
		health.HostIDDuplicate: func(h *Host) { h.Cluster.Warnings = []cluster.Warning{{Peer: "b", Duplicate: true}} },
		health.EtcdFull:        func(h *Host) { h.Cluster.Deaf = cluster.Deafness{Since: at, Error: "NOSPACE", FullAt: 7} },
		health.EtcdUnavailable: func(h *Host) { h.Cluster.Deaf = cluster.Deafness{Since: at, Error: "etcd is away"} },
		health.ClusterConflict: func(h *Host) { h.Cluster.Disputes = []cluster.Conflict{{Reason: "10.0.0.2 twice"}} },
		health.PoliciesDiffer:  func(h *Host) { h.Cluster.Disputes = []cluster.Conflict{{Reason: "another policy", Policy: true}} },
	} {
		h := Empty()
		change(&h)
		var got []health.Code
		for _, f := range h.Findings() {
			got = append(got, f.Code)
			if f.Title == "" || f.Follows == "" || f.Do == "" {
				t.Errorf("%s lacks text: %+v", want, f)
			}
		}
		if want == "" && got != nil || want != "" && !slices.Equal(got, []health.Code{want}) {
			t.Errorf("%q: found %v", want, got)
		}
	}
	// A finding keeps the subject and the remedy that its source gave, regardless of its text.
	known := Empty()
	known.Networks = []status.Network{{ID: "n", Warning: "a; b", Remedy: "do"}}
	known.Pools = []poolstatus.Pool{{Pool: "p", Warning: "a; b", Remedy: "do"}}
	known.Cluster.Warnings = []cluster.Warning{{ID: "h", Reason: "a; b", Remedy: "do"}}
	known.Cluster.Disputes = []cluster.Conflict{{ID: "10.0.0.2", Reason: "a; b", Remedy: "do"}}
	ids := ""
	for _, f := range known.Findings() {
		ids += " " + f.ID
		if f.Detail != "a; b" || f.Do != "do" {
			t.Errorf("%s: detail %q, do %q", f.Code, f.Detail, f.Do)
		}
	}
	if ids != " n 10.0.0.2 p h" {
		t.Errorf("subjects%s", ids)
	}
	h := Empty()
	h.Networks = []status.Network{{ID: "n", Link: "br1"}} // the network has no subnets, as with --ipam-driver null
	h.Endpoints = []status.Endpoint{{ID: "e", Network: "n", Refused: map[string]uint64{"address": 3}}}
	if got := h.Findings(); len(got) != 1 || !strings.Contains(got[0].Do, "--ipam-driver weft:latest --ipam-opt dhcp=br1") {
		t.Errorf("a DHCP client in the container: %+v", got)
	}
	h = Empty()
	h.Unclaimed, h.Drift.Error = []string{"bridge wfx"}, "busy"
	if got := h.Findings(); len(got) != 2 || got[0].Code != health.RepairIncomplete {
		t.Errorf("the worst is not first: %+v", got)
	}
}
