package explain

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/progress"
)

// Ask explains whether the sender reaches the receiver. If the sender is a container and the receiver a name, the name
// must resolve in that container too.
func Ask(ctx context.Context, src Sources, q Question) (Answer, error) {
	defer progress.Begin(ctx, "following the path from %s to %s", q.From, q.To).End()
	q = src.withRemoteSender(q)
	a, err := askReceiver(ctx, src, q)
	if note := src.duplicateNameNote(q); note != "" && err == nil {
		a.Differs = strings.TrimSuffix(note+"; "+a.Differs, "; ")
	}
	return a, err
}

// askReceiver chooses the checks by the kind of the receiver.
func askReceiver(ctx context.Context, src Sources, q Question) (Answer, error) {
	_, receiver, err := resolveSide(src.Engine, q.To)
	switch {
	case errors.Is(err, errNoContainer) || src.remoteAddress(q).IsValid():
		return askName(ctx, src, q)
	case receiver != nil:
		a, err := askContainer(ctx, src, q, receiver)
		return a.withUnknownPorts(ctx, src.Engine, q, receiver.ID), err
	}
	return askPath(ctx, src, q)
}

// askPath probes the path that q names and explains the result. If a published port of this host fails, askPath also
// examines the container's port behind it.
func askPath(ctx context.Context, src Sources, q Question) (Answer, error) {
	f, err := Collect(ctx, src, q)
	if err != nil {
		return Answer{}, err
	}
	a := Explain(f)
	if a.Code == Unexplained && !q.retried && f.From.Kind != Address { // retry once: ARP or NDP may have delayed the first packet
		q.retried = true
		return askPath(ctx, src, q)
	}
	behind, ok := f.publishedTarget()
	proxied := a.Reachable && !q.UDP && f.passed(AtHost, false, "received") // the userland proxy accepts before it connects
	if !ok || !proxied && !a.needsContainerCheck(q) {
		return a, nil
	}
	b, err := askPath(ctx, src, Question{From: "host", To: behind.Addr().String(), Port: behind.Port(), UDP: q.UDP, behindPort: true})
	if err != nil {
		return Answer{}, err
	}
	if proxied && b.Code != NotListening && b.Code != LoopbackOnly {
		return a, nil
	}
	leads := Step{Where: "host", Found: fmt.Sprintf("port %d leads to %s", q.Port, b.To)}
	a.Steps = append(append(a.Steps[:len(a.Steps)-1], leads), b.Steps...)
	if b.Reachable && q.UDP && f.passed(AtHost, false, "left", "received") { // the datagram passed NAT or the userland proxy
		a.Reachable, a.Code, a.Culprit, a.Do = true, Reachable, "", ""
		a.Why = fmt.Sprintf(": port %d leads to %s", q.Port, b.To)
		return a, nil
	}
	a.Reachable = false
	if b.Reachable {
		a.Code, a.Culprit, a.Do = Unexplained, "", "weft status endpoints; weft logs"
		a.Why = fmt.Sprintf("port %d leads to %s, where all looks right, but the connection does not get there", q.Port, b.To)
		return a, nil
	}
	a.Code, a.Culprit, a.Do = b.Code, b.Culprit, b.Do
	a.Why = fmt.Sprintf("port %d leads to %s, and %s", q.Port, b.To, b.Why)
	return a, nil
}

// needsContainerCheck reports whether the verdict depends on the container behind a published port.
func (a Answer) needsContainerCheck(q Question) bool {
	if a.Code == Reachable { // a datagram that arrived may still be lost behind the port
		return q.UDP
	}
	return a.Code == NotListening || a.Code == LoopbackOnly || a.Code == Unexplained
}

// publishedTarget returns the container's port behind a published port of this host.
func (f *Facts) publishedTarget() (netip.AddrPort, bool) {
	if f.To.Kind != ThisHost || f.Port == 0 {
		return netip.AddrPort{}, false
	}
	var ports []status.Port
	for _, e := range f.Endpoints {
		ports = append(ports, e.Ports...)
	}
	for _, n := range f.Networks {
		ports = append(ports, n.Ports...)
	}
	for _, p := range ports {
		at, err := netip.ParseAddrPort(p.Host)
		first := at.Port()
		if err != nil || p.Proto != f.proto() || f.Port < first || f.Port-first > p.More || p.Container.Addr().Is6() != f.To.Addr.Is6() {
			continue
		}
		if a := at.Addr(); a == f.To.Addr || a.IsUnspecified() {
			return netip.AddrPortFrom(p.Container.Addr(), p.Container.Port()+f.Port-first), true
		}
	}
	return netip.AddrPort{}, false
}
