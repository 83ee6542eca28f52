package explain

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/terminal"
)

// Layer is one layer of the path between two containers, with its probe results.
type Layer struct {
	Name     string `json:"layer"` // the layer's name: underlay, tunnel, bridge, parent or container
	From     string `json:"from"`
	To       string `json:"to"`
	Sent     uint64 `json:"sent"`
	Answered uint64 `json:"answered"`
	// Fastest is the lowest round-trip time in nanoseconds, or 0 if it is unknown.
	Fastest time.Duration `json:"fastest,omitempty"`
	// Why says why no probe was answered, if a policy refuses them or the tunnel is blocked.
	Why string `json:"why,omitempty"`
}

// Ping probes each layer between both sides, the lowest first. The last layer is the end-to-end path that q names.
func Ping(ctx context.Context, src Sources, q Question, count uint) ([]Layer, error) {
	if q.UDP {
		to := net.JoinHostPort(q.To, fmt.Sprint(q.Port)) + "/udp"
		return nil, QuestionError{fmt.Errorf("%s: UDP has no reply to wait for; type: weft explain %s %[1]s", to, q.From)}
	}
	q.resolved = src.remoteAddress(q)
	if note := src.duplicateNameNote(q); note != "" && src.Say != nil {
		src.Say("note: " + note)
	}
	c := newCollector(src, q)
	defer c.close()
	if err := c.prepare(ctx, src.Engine, q); err != nil {
		return nil, err
	}
	if c.from == nil {
		return nil, QuestionError{fmt.Errorf("%s: belongs to no container of this host; ask on the host that has it", q.From)}
	}
	var list []Layer
	if at, peer, ok := c.remote(); ok {
		l, err := c.layer(ctx, "underlay", c.here, "host", peer.Name, nettrace.Probe{Proto: "icmp", To: at}, count)
		if err != nil {
			return nil, err
		}
		list = append(list, l)
	}
	if l := c.tunnelLayer(ctx, count); l.Sent > 0 {
		list = append(list, l)
	}
	w := &pathCheck{Facts: &c.Facts}
	for _, s := range []Side{c.From, c.To} {
		// Skip networks on which the host has no address.
		if link, ok := w.ingressLink(s); s.Kind != Container || !ok || !onLink(link, s.Addr) && !w.routedMode(s) {
			continue
		}
		kind := "bridge"
		if w.onParent(s) {
			kind = "parent"
		}
		l, err := c.layer(ctx, kind, c.here, "host", s.Name, nettrace.Probe{Proto: "icmp", To: s.Addr}, count)
		if err != nil {
			return nil, err
		}
		if l.Answered == 0 {
			l.Why = c.policyRefusal(matrix.Question{From: "host", To: policyWord(s), Proto: policy.ICMP})
		}
		list = append(list, l)
	}
	last := nettrace.Probe{Proto: "icmp", From: c.From.Addr, To: c.To.Addr, At: c.Port}
	if c.Port != 0 {
		last.Proto = "tcp"
	}
	l, err := c.layer(ctx, "container", c.from, c.From.Name, c.target(), last, count)
	if l.Answered == 0 {
		l.Why = c.policyRefusal(c.policyQuestion(c.policyReceiver()))
	}
	return append(list, l), err
}

// tunnelLayer probes the tunnel between both sides. It sends nothing if there is none.
func (c *collector) tunnelLayer(ctx context.Context, count uint) (l Layer) {
	t, peer, ok := c.tunnelBetweenSides()
	if !ok {
		return l
	}
	defer progress.Begin(ctx, "probing the tunnel to %s", peer.Name).End()
	l = Layer{Name: "tunnel", From: "host", To: peer.Name}
	var last cluster.TunnelProbe
	for range count {
		last = t.probe(ctx)
		if !last.Sent {
			break
		}
		l.count(last.Answered, last.RoundTrip)
	}
	if l.Answered > 0 {
		return l
	}
	if why, do, blocked := t.diagnose(ctx, last); blocked {
		l.Why = "the tunnel is blocked; " + why + "; " + do
	}
	return l
}

// policyRefusal says which policy of the sides' networks refuses a probe, or returns "".
func (f *Facts) policyRefusal(question matrix.Question) string {
	var networks []matrix.Network
	for _, s := range []Side{f.From, f.To} {
		e, _ := s.endpoint()
		if n, known := f.network(e.Network); known && n.Options["policy"] != "" {
			networks = append(networks, f.policyOf(n))
		}
	}
	verdict, err := matrix.Ask(slices.CompactFunc(networks, func(a, b matrix.Network) bool { return a.ID == b.ID }), question)
	if err != nil || verdict.Allowed {
		return ""
	}
	return fmt.Sprintf("the policy of network %s refuses the probe (%s)", verdict.Network, verdict.By)
}

// count adds the result of one probe.
func (l *Layer) count(answered bool, took time.Duration) {
	l.Sent++
	if !answered {
		return
	}
	l.Answered++
	if l.Fastest == 0 || took < l.Fastest {
		l.Fastest = took
	}
}

// prepare reads the facts without a probe. Both sides must run and have an address.
func (c *collector) prepare(ctx context.Context, e *engine.Engine, q Question) error {
	run, err := c.openSides(ctx, e, q)
	if err != nil {
		return err
	}
	if run {
		if err := c.chooseAddresses(ctx, q.IPv6); err != nil {
			return err
		}
	}
	if !run || !c.From.Addr.IsValid() || !c.To.Addr.IsValid() || c.receiverShadowed() {
		a := Explain(c.Facts)
		return fmt.Errorf("%s; %s", a.Why, a.Do)
	}
	return c.readNamespaces(ctx)
}

// onLink reports whether a link has an address in the subnet of a.
func onLink(l nettrace.Link, a netip.Addr) bool {
	return slices.ContainsFunc(l.Addrs, func(p netip.Prefix) bool { return p.Contains(a) })
}

// layer sends the probes of one layer, one after the other.
func (c *collector) layer(ctx context.Context, name string, at *nettrace.Namespace, from, to string, b nettrace.Probe, count uint) (Layer, error) {
	l := Layer{Name: name, From: from, To: to}
	step := progress.Begin(ctx, "probing %s", to)
	defer step.End()
	defer c.announceProbe(ctx, at, b)()
	for i := range count {
		step.Update("[%d/%d] probing %s from %s", i+1, count, to, from)
		port, err := at.Port()
		if err != nil {
			return l, err
		}
		b.Port = port
		one, stop := context.WithTimeout(ctx, cmp.Or(c.timeouts.Probe, pingTimeout))
		got, took, err := at.Send(one, b)
		stop()
		if err != nil {
			return l, err
		}
		l.count(got == nettrace.Answered, took)
	}
	return l, nil
}

// PrintLayers writes the layers as a table, and then the known causes of losses.
func PrintLayers(w io.Writer, list []Layer) error {
	rows := [][]string{{"LAYER", "FROM", "TO", "SENT", "ANSWERED", "FASTEST"}}
	var causes strings.Builder
	for _, l := range list {
		if l.Why != "" {
			causes.WriteString(terminal.Printable(fmt.Sprintf("%s to %s: %s", l.From, l.To, l.Why)) + "\n")
		}
		fastest := "-"
		if l.Fastest > 0 {
			fastest = l.Fastest.Round(time.Microsecond).String()
		}
		rows = append(rows, []string{l.Name, l.From, l.To, strconv.FormatUint(l.Sent, 10), strconv.FormatUint(l.Answered, 10), fastest})
	}
	if err := terminal.Table(w, rows); err != nil {
		return err
	}
	_, err := io.WriteString(w, causes.String()+lossRemark(list))
	return err
}

// lossRemark returns a line about the lowest layer that has lost some of its probes but not all, or "".
func lossRemark(list []Layer) string {
	for _, l := range list {
		if l.Answered == 0 || l.Answered == l.Sent {
			continue
		}
		do := "a few probes can miss losses in a lower layer, so repeat with --count 100"
		if l.Name == "underlay" {
			do = "that is below weft, so check the cables, switch ports and load between the hosts"
		}
		return terminal.Printable(fmt.Sprintf("%s to %s: the %s layer lost %d of %d probes; %s", l.From, l.To, l.Name, l.Sent-l.Answered, l.Sent, do)) + "\n"
	}
	return ""
}
