package stock

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/ipamapi"
)

// Use says who has an address.
type Use struct {
	Endpoint string            `json:",omitempty"`
	Name     string            `json:",omitempty"`
	MAC      string            `json:",omitempty"`
	Options  map[string]string `json:",omitempty"`
}

// like reports whether the labels of one use hold for the other. They may stand for security groups.
func (u Use) like(o Use) bool { return u.MAC == o.MAC && maps.Equal(u.Options, o.Options) }

// Labeler gives the endpoint that has an address its labels, unless it has them.
type Labeler func(ctx context.Context, subnet netip.Prefix, a netip.Addr, endpoint string, labels map[string]string) error

// Bind notes the new user of an address, and returns its labels. It does not wait for the server if the last user
// was like this one, or if the server has accepted these options without giving labels: containers that restart together
// may swap addresses. If the server is away, there are no labels yet, and no error.
func (s *Stock) Bind(ctx context.Context, a netip.Addr, u Use) (map[string]string, error) {
	defer s.Changed()
	plain := slices.ContainsFunc(slices.Collect(maps.Values(s.record().Grants)), func(g grant) bool {
		return g.Bound && len(g.Labels) == 0 && maps.Equal(g.Use.Options, u.Options)
	})
	err := s.update(ctx, a, func(g *grant) {
		if !g.Bound || !g.Use.like(u) {
			g.Bound, g.Labels = plain, nil
		}
		g.Use, g.Due, g.Refused = u, true, ""
	})
	if g, ok := s.record().Grants[a]; err == nil && ok && !g.Bound {
		if err = s.request(ctx, func(ctx context.Context) error { return s.bind(ctx, a) }); away(err) {
			err = nil
		}
	}
	return s.record().Grants[a].Labels, err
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
		g.Due, g.Refused = g.Use.Endpoint != u.Endpoint || g.Use.Name != u.Name, ""
		if err != nil {
			g.Bound, g.Labels, g.Refused = false, nil, err.Error()
		} else if u.Endpoint != "" {
			g.Bound, g.Labels = true, answer.Labels
		}
	}))
}
