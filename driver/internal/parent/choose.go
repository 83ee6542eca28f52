package parent

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lanlink"
)

// auto is the value of parent= that leaves the choice to weft.
const auto = "auto"

// Open reports whether the option parent= leaves the choice of the link to the host: it is auto, or a list with a link
// for each host.
func Open(option string) bool { return input.Keyword(option) == auto || strings.Contains(option, ":") }

// Choose returns the link that parent= selects on the named host.
func Choose(ctx context.Context, h host, name string, rec record.Network, routed bool) (string, error) {
	list, err := input.PerHost(rec.Options.Parent)
	if err != nil {
		return "", err
	}
	link, err := input.OnHost(list, name)
	if err != nil || input.Keyword(link) != auto {
		return link, err
	}
	// If no link is in the subnets, the default route is no substitute: while a host boots, its other interfaces may have
	// no address yet.
	var subnets []netip.Prefix
	if !routed && rec.ID != "" {
		for _, s := range rec.Subnets {
			subnets = append(subnets, s.Pool)
		}
	}
	link, err = h.LANInterface(ctx, subnets...)
	if rec.ID == "" && errors.Is(err, lanlink.ErrNoRoute) { // the ID is empty during GwAllocCheck, which does not name the subnets
		return "", nil
	}
	return link, lanlink.Advise(err, "parent")
}
