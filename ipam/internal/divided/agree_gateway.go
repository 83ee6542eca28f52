package divided

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// Gateway returns the gateway that all hosts share. If there is none yet, this host sets it: to want if that is valid,
// else to an address that it chooses.
func (l *Ledger) Gateway(ctx context.Context, want netip.Addr) (gw netip.Addr, err error) {
	for range 3 {
		if gw = l.state().Map.Config.Gateway; gw.IsValid() {
			if want.IsValid() && want != gw {
				return gw, fmt.Errorf("gateway %s of pool %s: the other hosts have %s; set the same on every host, or none", want, l.key.Prefix, gw)
			}
			return gw, nil
		}
		kept := l.SavedElsewhere()
		for _, a := range l.savedHere() {
			kept[a] = true
		}
		var other *NotOwnedError
		err = l.change(ctx, func(h *ledgerRecord) error {
			if h.Map.Config.Gateway.IsValid() {
				return nil // another host has set the gateway meanwhile
			}
			a, err := l.freeGatewayLocked(h, want, kept)
			if err == nil && h.Map.Owner(a) != "" {
				h.Map, err = h.Map.Give(l.host, "", "", netipx.IPRangeFrom(a, a))
			}
			h.Map = h.Map.Agree(h.Map.Config.Options, a)
			l.news = true
			return err
		})
		if errors.As(err, &other) || errors.Is(err, ErrNoneLeft) {
			q := request{Want: want}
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

// freeGatewayLocked returns the address that may become the gateway; the pool and the ledger are locked. It chooses
// an address that is kept for a name of a removed network only if the host has no other.
func (l *Ledger) freeGatewayLocked(h *ledgerRecord, want netip.Addr, kept map[netip.Addr]bool) (netip.Addr, error) {
	p := l.pool
	if want.IsValid() {
		name := p.ReservedFor(want)
		switch {
		case h.Map.Owner(want) == "": // the address was the gateway before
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
	for _, avoided := range []map[netip.Addr]bool{kept, nil} {
		for _, r := range h.Map.Of(l.host) {
			s := allocator.Search{First: r.From(), Last: r.To(), Skip: func(a netip.Addr) bool { return avoided[a] }, Lowest: true}
			if a, ok := p.Next(s, time.Time{}); ok {
				return a, nil
			}
		}
	}
	return want, ErrNoneLeft
}
