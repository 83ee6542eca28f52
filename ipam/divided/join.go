package divided

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/options"
)

// Join adds this host to the hosts that divide the pool, or creates the space. It sets t to the options that they
// agreed on.
func (l *Ledger) Join(ctx context.Context, t *networks.Terms) error {
	o := &t.Options
	if o.Space == "" { // the engine has the network, and this host has lost its records: do not create a new space
		o = nil
	}
	c, err := l.synchronize(ctx, o)
	if err != nil {
		return err
	}
	return l.change(ctx, func(h *ledgerRecord) error {
		want, agreed := t.Options.Raw, h.Map.Terms.Options
		differs := len(want) > 0 && !maps.Equal(want, agreed)
		if (h.Left || differs) && c.unused(h.Map, l.host) {
			h.Map, agreed, differs = h.Map.Agree(want, netip.Addr{}), want, false
		}
		if differs {
			return fmt.Errorf("it was created with %s, but here it has %s; set the same --ipam-opt on every host, or only on the first", options.Text(agreed), options.Text(want))
		}
		h.Left = false
		return t.Set(agreed, nil)
	})
}

// Leave notes that this host releases the pool. Its blocks go to another host soon, but single addresses are returned
// at once, so that the space is defragmented even if this host rejoins first.
func (l *Ledger) Leave(ctx context.Context) error {
	return l.change(ctx, func(h *ledgerRecord) error {
		h.Left, l.news = true, true
		if l.confirmed { // an old record may have addresses that this host has given to a third one since
			h.Map = h.Map.Return(l.host, func(netip.Addr) bool { return false })
		}
		return nil
	})
}

// Gateway returns the gateway of all hosts. If there is none yet, this host chooses it, or takes want if that is
// valid.
func (l *Ledger) Gateway(ctx context.Context, want netip.Addr) (gw netip.Addr, err error) {
	for range 3 {
		if gw = l.state().Map.Terms.Gateway; gw.IsValid() {
			if want.IsValid() && want != gw {
				return gw, fmt.Errorf("gateway %s of pool %s: the other hosts have %s; set the same on every host, or none", want, l.key.Prefix, gw)
			}
			return gw, nil
		}
		var other *NotOwnedError
		err = l.change(ctx, func(h *ledgerRecord) error {
			if h.Map.Terms.Gateway.IsValid() {
				return nil // another host was quicker
			}
			a, err := l.freeGateway(h, want)
			if err == nil && h.Map.Owner(a) != "" {
				h.Map, err = h.Map.Give(l.host, "", "", netipx.IPRangeFrom(a, a))
			}
			h.Map = h.Map.Agree(h.Map.Terms.Options, a)
			l.news = true
			return err
		})
		if errors.As(err, &other) || errors.Is(err, ErrNoneLeft) {
			q := question{Want: want}
			if !want.IsValid() {
				q.Most = l.state().Map.Share(l.host)
			}
			err = l.obtain(ctx, q)
		}
		if err != nil {
			return gw, err
		}
	}
	return gw, ErrNoneLeft
}

// freeGateway returns the address that may become the gateway; the pool and the ledger are locked.
func (l *Ledger) freeGateway(h *ledgerRecord, want netip.Addr) (netip.Addr, error) {
	p := l.pool
	if want.IsValid() {
		name := p.ReservedFor(want)
		switch {
		case h.Map.Owner(want) == "": // it was the gateway before
		case h.Map.Owner(want) != l.host:
			return want, &NotOwnedError{want}
		case name != "":
			return want, fmt.Errorf("gateway %s of pool %s is reserved for %s; choose another --gateway", want, l.key.Prefix, name)
		case p.Taken(want):
			return want, fmt.Errorf("gateway %s of pool %s is in use by a container; choose another --gateway", want, l.key.Prefix)
		}
		return want, nil
	}
	if old := h.Map.Of(""); len(old) > 0 {
		return old[0].From(), nil
	}
	for _, r := range h.Map.Of(l.host) {
		s := book.Search{First: r.From(), Last: r.To(), Skip: func(netip.Addr) bool { return false }, Lowest: true}
		if a, ok := p.Next(s, time.Time{}); ok {
			return a, nil
		}
	}
	return want, ErrNoneLeft
}
