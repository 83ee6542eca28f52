package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// peerRoute is what this host's routes and link show about an unreachable host.
type peerRoute struct {
	main nettrace.MainRoute // set only if the route lookup fails
	hop  nettrace.FirstHop
}

// probePeerRoute examines the route to an unreachable host. The calling thread is in the host's network namespace.
func probePeerRoute(ctx context.Context, peer netip.Addr) (r peerRoute, err error) {
	host, err := nettrace.Here()
	if err != nil {
		return r, err
	}
	defer host.Close()
	route, err := host.Route(peer)
	if err != nil {
		return r, err
	}
	if route.Error != "" {
		r.main, err = host.MainRoute(ctx, peer)
		return r, err
	}
	r.hop, err = host.ProbeFirstHop(ctx, peer)
	return r, err
}

// blame returns the finding about an unreachable host with its cause, if that is a route or a duplicate address.
func (r peerRoute) blame(x health.Finding) health.Finding {
	switch {
	case r.main.Rejects != "":
		x.Detail, x.Do = explain.RejectingRoute(r.main)
	case len(r.hop.SourceDuplicates) > 0:
		macs := strings.Join(r.hop.SourceDuplicates, " and ")
		x.Detail = fmt.Sprintf("another device on %s has this host's address %s: %s", r.hop.Link, r.hop.Source, macs)
		x.Do = "give that device another address"
	case len(r.hop.Duplicates) > 0:
		x.Detail, x.Do = explain.DuplicateFirstHop(r.hop, x.Do)
	}
	return x
}
