package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// blameWaitingPort replaces a cause that only follows from a published port's missing address.
func (w *pathCheck) blameWaitingPort() {
	symptoms := []health.Code{NoNeighbor, NoRoute, NoAnswerElsewhere, NotArriving, Filtered, NotListening, Unexplained}
	if w.stop == nil || w.Outcome == nettrace.Answered || !slices.Contains(symptoms, w.stop.code) {
		return
	}
	at, ok := w.waitingAddress()
	if !ok {
		return
	}
	why := fmt.Sprintf("port %d%s is published at %s, and waits until this host has that address", w.Port, w.suffix(), at)
	w.replaceCause(cause{health.PortWaiting, at.String(), why, health.PortWaiting.Of("", "").Do})
}

// waitingAddress returns the address for which the port waits, if the receiver is that address or this host.
func (f *Facts) waitingAddress() (netip.Addr, bool) {
	if _, served := f.publishedTarget(); served {
		return netip.Addr{}, false
	}
	for _, e := range f.Endpoints {
		for _, p := range e.Ports {
			at, err := netip.ParseAddrPort(p.Host)
			if err != nil || !p.Waiting || p.Proto != f.proto() || f.Port < at.Port() || f.Port-at.Port() > p.More {
				continue
			}
			if f.To.Kind == ThisHost || f.To.Kind == Address && f.To.Addr == at.Addr() {
				return at.Addr(), true
			}
		}
	}
	return netip.Addr{}, false
}
