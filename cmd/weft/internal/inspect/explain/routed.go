package explain

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

// routedMode reports whether the side's address is on a network with mode=routed.
func (f *Facts) routedMode(s Side) bool {
	e, _ := s.endpoint()
	n, ok := f.network(e.Network)
	return ok && n.Mode == record.ModeRouted
}

// routedDropCause returns why a routed network refused a packet from another machine.
func (f *Facts) routedDropCause() cause {
	to, _ := f.To.endpoint()
	n, _ := f.network(to.Network)
	if slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(f.From.Addr) }) {
		return cause{SourceCheck, to.NetworkName,
			fmt.Sprintf("%s is an address of network %s, but this host's route to it does not lead to the link on which the packet came",
				f.From.Addr, to.NetworkName),
			fmt.Sprintf("ip route get %s; then check the routes that this host imports", f.From.Addr)}
	}
	return cause{Filtered, "weft", fmt.Sprintf("network %s admits other addresses than its own only at published ports", to.NetworkName),
		"publish the port with -p, which opens it to every machine that has a route to this host"}
}

// unannounced returns why routers have no route to a container, if weft does not announce it.
func (f *Facts) unannounced(s Side) (cause, bool) {
	own, _ := s.endpoint()
	for _, e := range f.Endpoints {
		switch {
		case e.ID != own.ID:
		case e.Announcement == record.Drained:
			return cause{NotAnnounced, s.Name, s.Name + " is drained, so routers have no route to it",
				"to let all clients reach it again: weft drain --undo " + s.Name}, true
		case e.Announcement == record.Waiting:
			return cause{NotAnnounced, s.Name, s.Name + " is not announced until its health check passes",
				"docker ps; the check must need nothing beyond this host"}, true
		}
	}
	return cause{}, false
}

// checkSenderAnnounced checks that other machines have a route for their reply.
func (w *pathCheck) checkSenderAnnounced() {
	if w.To.Kind != Address || w.Outcome != nettrace.Silent || w.passed(AtHost, true, "arrived") {
		return
	}
	if c, ok := w.unannounced(w.From); ok {
		c.why = "no answer can come back: " + c.why
		w.block("host", c)
	}
}
