package stock

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"

	"github.com/weftnet/weft/internal/ipamapi"
)

// Use says who has an address.
type Use struct {
	Endpoint string            `json:",omitempty"`
	Name     string            `json:",omitempty"`
	MAC      string            `json:",omitempty"`
	Options  map[string]string `json:",omitempty"`
	chosen   bool              // the user gave the MAC address
}

// like reports whether the labels of one use hold for the other. They may stand for security groups.
func (u Use) like(o Use) bool { return u.MAC == o.MAC && maps.Equal(u.Options, o.Options) }

// Labeler gives the endpoint that has an address its labels, unless it has them.
type Labeler func(ctx context.Context, subnet netip.Prefix, a netip.Addr, endpoint string, labels map[string]string) error

// started holds the uses with which endpoints have started, unless the server has refused them since. A restarting
// container may get any address, so only these tell it from one whose options nobody has checked.
type started map[[2]string]bool

// maxStarted is how many entries may gather beyond those of the endpoints on record.
const maxStarted = 1024

func (u Use) key(withMAC bool) [2]string {
	if !withMAC {
		u.MAC = ""
	}
	return [2]string{u.MAC, fmt.Sprintf("%q", u.Options)}
}

// starts returns s.started, which begins with the uses on record. writing is held.
func (s *Stock) starts() started {
	if grants := s.record().Grants; s.started == nil || len(s.started) > maxStarted+2*len(grants) {
		s.started = started{}
		for _, g := range grants {
			if g.Refused == "" && (g.Bound || g.Due) {
				s.started[g.Use.key(false)], s.started[g.Use.key(true)] = true, true // the record lacks chosen
			}
		}
	}
	return s.started
}

// Bind notes the new user of an address, and returns the recorded labels if the last user was like this one. It waits
// for the server only if no endpoint has started with these options and, if the user chose it, this MAC address. Then
// a refusal is an error. Otherwise, and if the server is away, the labels follow by Host.Label.
func (s *Stock) Bind(ctx context.Context, a netip.Addr, u Use, chosenMAC bool) (map[string]string, error) {
	defer s.Changed()
	u.chosen = chosenMAC
	key, isNew := u.key(chosenMAC), false
	err := s.update(ctx, a, func(g *grant) {
		if !g.Bound || !g.Use.like(u) {
			g.Bound, g.Labels = false, nil
		}
		isNew = !s.starts()[key] && !g.Bound
		g.Use, g.Due, g.Refused = u, true, ""
	})
	if err != nil || !isNew {
		return s.record().Grants[a].Labels, err
	}
	if s.tried.Load() { // otherwise, the plugin has just started, and so do the containers that ran before
		err = s.request(ctx, func(ctx context.Context) error { return s.bind(ctx, a) })
	}
	if err != nil && !away(err) {
		return nil, err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	g := s.record().Grants[a]
	s.starts()[key] = g.Refused == ""
	return g.Labels, nil
}

// Name notes the name of the container that has an address. It does not wait for the server.
func (s *Stock) Name(ctx context.Context, a netip.Addr, name string) error {
	if u := s.record().Grants[a].Use; u.Endpoint == "" || u.Name == name {
		return nil
	}
	defer s.Changed()
	return s.update(ctx, a, func(g *grant) { g.Use.Name, g.Due = name, true })
}

// bind tells the server who has an address. asking is held.
func (s *Stock) bind(ctx context.Context, a netip.Addr) error {
	u, q := s.record().Grants[a].Use, ipamapi.Request{Address: a}
	if u.Endpoint != "" {
		q.Endpoint, q.Name, q.MAC, q.Options = u.Endpoint, u.Name, u.MAC, u.Options
	}
	answer, err := s.ask(ctx, ipamapi.Bind, q)
	if away(err) {
		return err
	}
	if wrong := checkLabels(answer.Labels); err == nil && wrong != nil {
		err = s.wrong(wrong)
	}
	return cmp.Or(err, s.update(ctx, a, func(g *grant) {
		if !g.Use.like(u) { // the address has gone to another container meanwhile
			return
		}
		if u.Endpoint != "" { // after a refusal, the next like it waits, so that its user reads why
			s.starts()[u.key(u.chosen)] = err == nil
		}
		g.Due, g.Refused = g.Use.Endpoint != u.Endpoint || g.Use.Name != u.Name, ""
		if err != nil {
			g.Bound, g.Labels, g.Refused = false, nil, err.Error()
		} else if u.Endpoint != "" {
			g.Bound, g.Labels = true, answer.Labels
		}
	}))
}

// label gives the endpoints the labels on record. After a refusal, they have none.
func (s *Stock) label(ctx context.Context) (err error) {
	r := s.record()
	for a, g := range r.Grants {
		if g.Use.Endpoint != "" && (g.Bound || g.Refused != "") && s.host.Label != nil {
			err = cmp.Or(err, s.host.Label(ctx, r.Subnet, a, g.Use.Endpoint, g.Labels))
		}
	}
	return err
}
