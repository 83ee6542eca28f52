package prefetch

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
)

// startupTime is how long no container waits for a bind after the plugin has started. At boot, a server may refuse
// binds until the host's switch is up, and the engine does not repeat a failed start.
//
// Upstream: Docker 29.6.0: daemon/daemon.go, restore.
const startupTime = time.Minute

// Use describes the endpoint that uses an address.
type Use struct {
	Endpoint string            `json:",omitempty"`
	Name     string            `json:",omitempty"`
	MAC      string            `json:",omitempty"`
	Options  map[string]string `json:",omitempty"`

	OVSBridge string `json:"-"`
}

// like reports whether two uses have the same MAC address and options, so that the same labels apply. Labels may stand
// for security groups.
func (u Use) like(o Use) bool { return u.MAC == o.MAC && maps.Equal(u.Options, o.Options) }

// Labeler applies labels to the endpoint that has an address, unless the endpoint already has them.
type Labeler func(ctx context.Context, subnet netip.Prefix, a netip.Addr, endpoint string, labels map[string]string) error

// Bind records the new user of an address, and returns its labels. It waits for the server unless the record already has
// the answer, or the plugin has just started. Without an answer, it returns no labels and no refusal: the outcome is
// applied later, through Client.Label. The last argument is ignored.
//
// Restarts have no rule of their own: before Docker 29, their requests equal those of new containers. Waiting costs
// little, because a port passes nothing without its labels.
func (p *Pool) Bind(ctx context.Context, a netip.Addr, u Use, _ bool) (map[string]string, error) {
	defer p.Changed()
	wait := false
	err := p.save(ctx, func(st *state) {
		st.editGrant(a, func(g *grant) {
			if !g.Bound || !g.Use.like(u) {
				g.Bound, g.Labels = st.acceptedWithoutLabels(u.Options), nil
			}
			wait = !g.Bound
			g.Use, g.Due, g.Refused = u, true, ""
		})
	})
	if err == nil && wait && !p.startingUp() {
		err = p.request(ctx, func(ctx context.Context) error { return p.bindLocked(ctx, a) })
		if isUnreachable(err) {
			err = nil
		}
	}
	return p.snapshot().Grants[a].Labels, err
}

// startingUp reports whether the engine may still be starting the containers that the network had before a reboot.
func (p *Pool) startingUp() bool { return p.fromDisk && p.client.Now().Sub(p.loaded) < startupTime }

// acceptedWithoutLabels reports whether the server has bound an endpoint with these options, and sent no labels.
func (r record) acceptedWithoutLabels(options map[string]string) bool {
	for _, g := range r.Grants {
		if g.Bound && len(g.Labels) == 0 && maps.Equal(g.Use.Options, options) {
			return true
		}
	}
	return false
}

// Name notes the name of the container that has an address. It does not wait for the server.
func (p *Pool) Name(ctx context.Context, a netip.Addr, name string) error {
	if u := p.snapshot().Grants[a].Use; u.Endpoint == "" || u.Name == name {
		return nil
	}
	defer p.Changed()
	return p.saveGrant(ctx, a, func(g *grant) { g.Use.Name, g.Due = name, true })
}

// bindLocked tells the server which endpoint has an address; callLock is held.
func (p *Pool) bindLocked(ctx context.Context, a netip.Addr) error {
	u, q := p.snapshot().Grants[a].Use, ipamapi.Request{Address: a}
	if u.Endpoint != "" {
		q.Endpoint, q.Name, q.MAC, q.Options = u.Endpoint, u.Name, u.MAC, u.Options
		q.OVSBridge = u.OVSBridge
	}
	response, err := p.callServerLocked(ctx, ipamapi.Bind, q)
	if isUnreachable(err) {
		return err
	}
	if invalid := checkLabels(response.Labels); err == nil && invalid != nil {
		err = p.invalid(invalid)
	}
	return cmp.Or(err, p.saveGrant(ctx, a, func(g *grant) {
		if !g.Use.like(u) { // the address has gone to another container meanwhile
			return
		}
		g.Due, g.Refused = g.Use.Endpoint != u.Endpoint || g.Use.Name != u.Name, ""
		if err != nil {
			g.Bound, g.Labels, g.Refused = false, nil, err.Error()
		} else if u.Endpoint != "" {
			g.Bound, g.Labels = true, response.Labels
		}
	}))
}

// label applies the recorded labels to the endpoints. After the server has refused a bind, the endpoint has none.
func (p *Pool) label(ctx context.Context) (err error) {
	r := p.snapshot()
	for a, g := range r.Grants {
		if g.Use.Endpoint != "" && (g.Bound || g.Refused != "") {
			err = cmp.Or(err, p.client.Label(ctx, r.Subnet, a, g.Use.Endpoint, g.Labels))
		}
	}
	return err
}
