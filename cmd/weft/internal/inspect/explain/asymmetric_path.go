package explain

import (
	"fmt"

	"github.com/weftnet/weft/driver/record"
)

// noteAsymmetricPath warns if a LAN container's probe came through the router, and the host replied past it. The probe
// counts as answered, but a stateful router drops the rest of the connection.
func (w *pathCheck) noteAsymmetricPath(a *Answer) {
	if !a.Reachable || a.Differs != "" || w.To.Kind != ThisHost || w.UDP || !w.onParent(w.From) {
		return
	}
	from, _ := w.From.endpoint()
	_, parent, _ := w.hostLink(w.From)
	in, arrived := w.Host.Link(w.arrivedOn(false))
	out, _ := w.Host.Link(w.Back.Link)
	direct := in.Index == out.Index || in.Index == parent.Index || in.Peer == parent.Index && in.Kind == out.Kind // the last is a shim
	if !arrived || direct || out.Name != record.OwnLink(from.Network) {
		return
	}
	a.Differs = fmt.Sprintf("the probe came through a router to %s, and this host replies directly, so weft cannot know whether that router "+
		"passes a whole connection; if they hang, use an address that this host has on %s", in.Name, parent.Name)
}
