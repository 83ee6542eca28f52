package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// No trace follows a packet to another host of an overlay. But this host knows that host's containers and its policy,
// and whether probes pass the tunnel.

// overlayReceiver returns the receiver and the sender's network, if the receiver is a container of that overlay on
// another host.
func (f *Facts) overlayReceiver() (m matrix.Member, n status.Network, ok bool) {
	from, _ := f.From.endpoint()
	n, known := f.network(from.Network)
	if !known || n.VNI == 0 || f.To.Kind != Address {
		return m, n, false
	}
	m, ok = remoteMember(f.policyOf(n), f.To.Addr)
	return m, n, ok && !m.IsHost
}

// remoteMember returns the container of another host that has an address.
func remoteMember(n matrix.Network, a netip.Addr) (matrix.Member, bool) {
	at := slices.IndexFunc(n.Members, func(m matrix.Member) bool { return m.Host != "" && slices.Contains(m.Addrs, a) })
	if at < 0 {
		return matrix.Member{}, false
	}
	return n.Members[at], true
}

// checkOtherHost looks for the reason why a container of another host has not replied.
func (w *pathCheck) checkOtherHost() {
	if w.Outcome != nettrace.Silent {
		return
	}
	if c, refused := w.remotePolicyCause(); refused {
		w.block("host", c)
		return
	}
	if c, blocked := w.blockedTunnelCause(); blocked {
		w.block("host", c)
	}
}

// remotePolicyCause returns the cause if the policy refuses the path to a container of another host.
func (w *pathCheck) remotePolicyCause() (c cause, refused bool) {
	m, n, ok := w.overlayReceiver()
	name := hoststatus.Title(n)
	if !ok || w.refusingRule(name) == "" {
		return c, false
	}
	c = w.policyCause(name)
	c.why = fmt.Sprintf("%s is on host %s, and %s", w.To.Name, terminal.Word(m.Host), c.why)
	return c, true
}

// blockedTunnelCause returns the cause if probes or heartbeats do not pass the tunnel to the receiver's host. Each kind
// of encryption has its own tunnel.
func (w *pathCheck) blockedTunnelCause() (c cause, blocked bool) {
	if w.blockedTunnel != nil {
		return *w.blockedTunnel, true
	}
	m, n, ok := w.overlayReceiver()
	if !ok {
		return c, false
	}
	for _, warning := range w.clusterWarnings {
		if warning.Peer == m.Host && warning.Tunnel == cmp.Or(n.Options["encrypted"], "none") {
			return tunnelCause(m.Host, w.To, warning.Reason, warning.Remedy), true
		}
	}
	return c, false
}

// silentReceiverAdvice says where to look if a packet has left this host, and no reply has come.
func (f *Facts) silentReceiverAdvice() string {
	m, _, ok := f.overlayReceiver()
	if !ok {
		return fmt.Sprintf("check that %s is running, and check its firewall and return route", f.To.Addr)
	}
	return fmt.Sprintf("%s is on host %s; to look there too, add --remote with the command that runs weft there", f.To.Name, terminal.Word(m.Host))
}
