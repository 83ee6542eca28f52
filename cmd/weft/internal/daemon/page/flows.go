package page

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/policy/connections"
)

// maxServices is how many ports of one protocol get a flow each, between two parties and for one verdict. If there are
// more, as after a port scan, they share one flow.
const maxServices = 8

// recording is a network's list of connections, grouped so that it can be drawn.
type recording struct {
	ID             string            `json:"id"` // the network's ID in the Picture
	Name           string            `json:"name"`
	Recording      bool              `json:"recording"`
	Since          time.Time         `json:"since,omitzero"`
	Until          time.Time         `json:"until,omitzero"`
	FastPathOff    bool              `json:"fastPathOff"`
	Unseen         []string          `json:"unseen"`
	LimitedClients []string          `json:"limitedClients"`
	LimitedServers []string          `json:"limitedServers"`
	Parties        map[string]*party `json:"parties"` // the clients and servers of the flows, by ID
	Flows          []*flow           `json:"flows"`
}

// party is a container, or all other addresses of one kind: host, lan, internet or unknown.
type party struct {
	Name      string   `json:"name"`
	Container bool     `json:"container"`
	Where     string   `json:"where,omitempty"` // set if the party is on another host or network
	Groups    []string `json:"groups,omitempty"`
}

// flow stands for the connections between two parties that have the same service and verdict.
type flow struct {
	From    string       `json:"from"`
	To      string       `json:"to"`
	Clients []netip.Addr `json:"clients"`
	Servers []netip.Addr `json:"servers"`
	// Service is like "tcp 80". For a flow with several services it is like "tcp, 312 ports", and Merged lists them.
	Service string    `json:"service"`
	Merged  []string  `json:"merged,omitempty"`
	Allowed bool      `json:"allowed"`
	Probe   bool      `json:"probe,omitempty"` // set if only weft's own commands have sent these packets
	By      []string  `json:"by"`
	Count   uint64    `json:"count"`
	Last    time.Time `json:"last"`
}

// pair has what the connections of a flow have in common, apart from the service.
type pair struct {
	from, to string
	protocol string // "" for all protocols without ports
	allowed  bool
	probe    bool
}

func newRecording(n connections.Network) recording {
	r := recording{
		ID: "network " + n.ID, Name: text(n.Title()), Recording: n.Recording, Since: n.Since, Until: n.Until,
		FastPathOff: n.FastPathOff, Unseen: texts(n.Unseen), LimitedClients: titles(n.LimitedClients), LimitedServers: titles(n.LimitedServers),
		Parties: map[string]*party{}, Flows: []*flow{},
	}
	var pairs []pair // in the order of the list, so that equal lists give equal responses
	byPair := map[pair][]connections.Connection{}
	for _, c := range n.Connections {
		p := pair{from: r.addParty(c.From), to: r.addParty(c.To), allowed: c.Allowed, probe: c.Probe}
		if c.Port != 0 {
			p.protocol = c.Protocol.String()
		}
		if byPair[p] == nil {
			pairs = append(pairs, p)
		}
		byPair[p] = append(byPair[p], c)
	}
	for _, p := range pairs {
		r.Flows = append(r.Flows, p.flows(byPair[p])...)
	}
	return r
}

// addParty adds the party that an end belongs to, and returns its ID.
func (r *recording) addParty(e connections.End) string {
	id, p := partyOf(e)
	if known := r.Parties[id]; known != nil {
		p = known
	}
	p.Groups = sortedSet(append(p.Groups, texts(e.Groups)...))
	r.Parties[id] = p
	return id
}

// partyOf returns the party of an end, without groups. A container is one party with all its addresses, also after it
// has been recreated.
func partyOf(e connections.End) (id string, p *party) {
	p = &party{Name: text(e.Title())}
	if e.Host != "" {
		p.Where = "on " + text(e.Host)
	}
	identity := text(cmp.Or(e.Name, e.Endpoint, e.Address.String()))
	switch {
	case e.Kind == connections.Container:
		p.Container = true
	case e.Kind == connections.Outside && (e.Name != "" || e.Endpoint != ""):
		p.Container = true
		p.Where = cmp.Or(p.Where, "on another network")
	default:
		p.Name = cmp.Or(e.Zone(), "unknown")
		identity = p.Name
	}
	return fmt.Sprintf("%t %q %q", p.Container, identity, p.Where), p
}

// flows groups the pair's connections. It sorts the list.
func (p pair) flows(list []connections.Connection) []*flow {
	slices.SortFunc(list, func(a, b connections.Connection) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	})
	var services []string
	byService := map[string][]connections.Connection{}
	for _, c := range list {
		service := c.Service()
		if byService[service] == nil {
			services = append(services, service)
		}
		byService[service] = append(byService[service], c)
	}
	if len(services) > maxServices {
		merged := p.flow(p.describe(len(services)), list)
		merged.Merged = services
		return []*flow{merged}
	}
	var flows []*flow
	for _, service := range services {
		flows = append(flows, p.flow(service, byService[service]))
	}
	return flows
}

// describe returns the Service of a flow that has several.
func (p pair) describe(services int) string {
	if p.protocol == "" {
		return fmt.Sprintf("%d protocols", services)
	}
	return fmt.Sprintf("%s, %d ports", p.protocol, services)
}

// flow sums up connections of the pair.
func (p pair) flow(service string, list []connections.Connection) *flow {
	f := &flow{From: p.from, To: p.to, Service: service, Allowed: p.allowed, Probe: p.probe}
	for _, c := range list {
		f.Clients = append(f.Clients, c.From.Address)
		f.Servers = append(f.Servers, c.To.Address)
		f.By = append(f.By, text(c.By))
		f.Count += c.Count
		if c.Last.After(f.Last) {
			f.Last = c.Last
		}
	}
	f.Clients = sortedAddresses(f.Clients)
	f.Servers = sortedAddresses(f.Servers)
	f.By = sortedSet(f.By)
	return f
}

func sortedAddresses(list []netip.Addr) []netip.Addr {
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

func sortedSet(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

// titles returns the distinct titles of ends.
func titles(ends []connections.End) []string {
	list := []string{}
	for _, e := range ends {
		list = append(list, text(e.Title()))
	}
	return sortedSet(list)
}

// texts applies [text] to a list. The result is never nil.
func texts(list []string) []string {
	safe := []string{}
	for _, s := range list {
		safe = append(safe, text(s))
	}
	return safe
}
