package explain

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
)

// blameCopy replaces a cause that only follows from a container having given way to its copy.
func (w *pathCheck) blameCopy() {
	symptoms := []health.Code{NoNeighbor, NoAnswerElsewhere, NotArriving, health.MACFiltered, Unexplained}
	if w.stop == nil || w.Outcome == nettrace.Answered || !slices.Contains(symptoms, w.stop.code) {
		return
	}
	for _, s := range []Side{w.From, w.To} {
		if w.gaveWay(s) {
			k := health.ContainerGaveWay.Of(s.Name, "").ForContainer(s.Name)
			w.replaceCause(cause{k.Code, s.Name, s.Name + " is cut off from the LAN, because its copy runs on another host", k.Do})
			return
		}
	}
}

// gaveWay reports whether weft keeps a side's endpoint off the LAN.
func (f *Facts) gaveWay(s Side) bool {
	own, ok := s.endpoint()
	return ok && slices.ContainsFunc(f.Endpoints, func(e status.Endpoint) bool {
		return e.ID == own.ID && slices.ContainsFunc(e.Conflicts, func(c status.Conflict) bool { return c.GaveWay })
	})
}
