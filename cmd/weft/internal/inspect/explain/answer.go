package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// These are the verdict codes, which are stable. If `weft status` also reports the cause, the verdict has the code of
// that finding.
const (
	Reachable         health.Code = "reachable"
	NotRunning        health.Code = "not-running"
	NoCommonNetwork   health.Code = "no-common-network"
	NameUnknown       health.Code = "name-unknown"
	WrongAddress      health.Code = "wrong-address"
	AddressMissing    health.Code = "address-missing"
	LinkDown          health.Code = "link-down"
	PortMissing       health.Code = "port-missing"
	HostRoute         health.Code = "host-route"
	NoRoute           health.Code = "no-route"
	NoNeighbor        health.Code = "no-neighbor"
	ContainersApart   health.Code = "containers-apart"
	NoHostAccess      health.Code = "no-host-access"
	NetworksApart     health.Code = "networks-apart"
	InternalNetwork   health.Code = "internal-network"
	Policy            health.Code = "policy"
	EgressRefused     health.Code = "egress-refused"
	NoEgressGateway   health.Code = "no-way-out"
	NotForwarded      health.Code = "not-forwarded"
	StaleFlow         health.Code = "stale-flow"
	NotAnnounced      health.Code = "not-announced"
	Filtered          health.Code = "filtered"
	SourceCheck       health.Code = "source-check"
	NotListening      health.Code = "not-listening"
	LoopbackOnly      health.Code = "loopback-only"
	OtherWayBack      health.Code = "other-way-back"
	NoWayBack         health.Code = "no-way-back"
	LargePacketsLost  health.Code = "large-packets-lost"
	NoAnswerElsewhere health.Code = "no-answer-elsewhere"
	NotArriving       health.Code = "not-arriving"
	Unexplained       health.Code = "unexplained"
)

// Answer is the verdict of `weft explain`, with its reasons. Its JSON form is stable: fields are added, never renamed.
type Answer struct {
	From string `json:"from"`
	To   string `json:"to"`
	// FromAddress and ToAddress are the probe's addresses, if they could be determined.
	FromAddress netip.Addr  `json:"from_address,omitzero"`
	ToAddress   netip.Addr  `json:"to_address,omitzero"`
	Reachable   bool        `json:"reachable"`
	Code        health.Code `json:"code"`
	Culprit     string      `json:"culprit"` // the responsible container, network, interface or program
	Why         string      `json:"why"`
	Do          string      `json:"do,omitempty"`
	// Differs notes a disagreement between the kernel state and the probe.
	Differs string `json:"differs,omitempty"`
	Steps   []Step `json:"steps"`
	// AdvisedEndpoint, if set, is the address of an endpoint of the plugin that the commands in Do are for.
	AdvisedEndpoint netip.Addr `json:"-"`
}

// Step is the result of one check along the path.
type Step struct {
	Where string `json:"where"`
	Found string `json:"found"`
	Stops bool   `json:"stops"`
}

// cause is why a packet does not arrive.
type cause struct {
	code             health.Code
	culprit, why, do string
}

// Verdict returns the first sentence of the output, which says whether the receiver is reachable.
func (a Answer) Verdict() string {
	if a.Reachable {
		return fmt.Sprintf("%s reaches %s%s", a.From, a.To, a.Why)
	}
	if a.Code == NotArriving {
		return fmt.Sprintf("unknown whether %s reaches %s: %s", a.From, a.To, a.Why)
	}
	return fmt.Sprintf("%s does not reach %s: %s", a.From, a.To, a.Why)
}

// OneLine returns a copy with every text reduced to one line, so that a remote host cannot add lines that look like
// this host's advice.
func (a Answer) OneLine() Answer {
	plain := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	a.From, a.To, a.Culprit, a.Code = plain(a.From), plain(a.To), plain(a.Culprit), health.Code(plain(string(a.Code)))
	a.Why, a.Do, a.Differs = plain(a.Why), plain(a.Do), plain(a.Differs)
	a.Steps = slices.Clone(a.Steps)
	for i, s := range a.Steps {
		a.Steps[i].Where, a.Steps[i].Found = plain(s.Where), plain(s.Found)
	}
	return a
}

// Minimal returns the verdict code and the culprit, for scripts.
func (a Answer) Minimal() string {
	if a.Culprit == "" {
		return string(a.Code)
	}
	return string(a.Code) + " " + a.Culprit
}
