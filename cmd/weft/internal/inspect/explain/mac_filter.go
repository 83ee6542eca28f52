package explain

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/macfilter"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// detectMACFilter looks for a MAC filter if there was no reply between a LAN container and an address elsewhere.
func (c *collector) detectMACFilter(ctx context.Context, networks []engine.Network) error {
	local, namespace, remote := c.From, c.from, c.To
	if c.From.Kind == Address {
		local, namespace, remote = c.To, c.to, c.From
	}
	e, ok := local.endpoint()
	if !ok || remote.Kind != Address || c.Outcome == nettrace.Answered || c.Outcome == nettrace.Refused {
		return nil
	}
	n, _ := c.network(e.Network)
	path, ok := macfilter.PathOf(n, e.IPv4)
	i := slices.IndexFunc(networks, func(n engine.Network) bool { return n.ID == e.Network })
	if !ok || i < 0 {
		return nil
	}
	verdict, err := macfilter.Detect(ctx, c.here, namespace, path)
	if verdict != macfilter.Filtered {
		return err
	}
	c.macFilter = &cause{
		health.MACFiltered, path.Link,
		fmt.Sprintf("a switch or hypervisor filters MAC addresses: the gateway %s answers this host on %s, but not %s", path.Gateway, path.Link, local.Name),
		c.networkAdvice(e, macfilter.Remedy(networks[i], path)),
	}
	return nil
}

// checkMACFilter blames a MAC filter, if one was detected.
func (w *pathCheck) checkMACFilter() {
	if w.macFilter != nil {
		w.block("host", *w.macFilter)
	}
}
