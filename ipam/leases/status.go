package leases

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// Status is the status of a pool's leases.
type Status struct {
	Link   string        `json:"link"`
	Counts Counts        `json:"counts"` // the counters of DHCP events since the plugin started
	Leases []LeaseStatus `json:"leases"`
}

// LeaseStatus is one lease.
type LeaseStatus struct {
	Address   netip.Addr `json:"address"`
	Name      string     `json:"name,omitempty"` // the container's name, if known
	MAC       string     `json:"mac"`
	Lease     dhcp.Lease `json:"lease"` // the lease as the server granted it
	Expires   time.Time  `json:"expires"`
	LastError string     `json:"trouble,omitempty"` // why the last extension failed
	// Refused means that the server has taken the address back, and Explicit that the container has it by --ip.
	Refused  bool `json:"refused,omitempty"`
	Explicit bool `json:"explicit,omitempty"`
	// ClientIDText is the client identifier, if that is text.
	ClientIDText string `json:"clientIdText,omitempty"`
}

// Refused reports whether a server has refused to extend the lease, and none has granted it since.
func (l *Lease) Refused() bool { return l.lost }

// subject names a lease in the log: its address, and its container if that is known.
func (r Record) subject() string {
	address := r.Lease.Address.Addr().String()
	if name := cmp.Or(NameOf(r.Key), r.Identity.Name); name != "" {
		return address + " (container " + name + ")"
	}
	return address
}

// Router returns the router that the server named last, or "" if it cannot be used.
func (t *Table) Router() string {
	var last dhcp.Lease
	for _, l := range t.leases {
		if l.Lease.Granted.After(last.Granted) && t.subnet.Contains(l.Lease.Router) {
			last = l.Lease
		}
	}
	if !last.Router.IsValid() {
		return ""
	}
	return last.Router.String()
}

// clientIDText returns the text in a client identifier of type 0, or "".
func clientIDText(id []byte) string {
	text, isText := strings.CutPrefix(string(id), "\x00")
	if !isText || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || '~' < r }) {
		return ""
	}
	return text
}

// Status lists the leases. It returns nil for a nil Table.
func (t *Table) Status() *Status {
	if t == nil {
		return nil
	}
	s := &Status{Link: t.link, Counts: t.Counts, Leases: []LeaseStatus{}}
	for _, l := range t.leases {
		dated := l.withDate(t.manager.now())
		s.Leases = append(s.Leases, LeaseStatus{
			Address: l.Lease.Address.Addr(), Name: NameOf(l.Key), MAC: net.HardwareAddr(l.Identity.MAC[:]).String(),
			Lease: dated.Lease, Expires: dated.expires(), LastError: l.LastError, ClientIDText: clientIDText(l.Identity.ClientID),
			Refused: l.Refused(), Explicit: l.Explicit,
		})
	}
	slices.SortFunc(s.Leases, func(a, t LeaseStatus) int { return a.Address.Compare(t.Address) })
	return s
}
