//go:build e2e

package promises

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// CheckWithAnswers is Check, and also compares the paths with what the commands print.
func (s *Site) CheckWithAnswers(t *testing.T) {
	t.Helper()
	paths := s.paths()
	open := s.check(t, paths)
	s.comparePolicyTest(t, paths, open)
	for _, c := range s.cases {
		if c.Mode == Macvlan || c.isBehindGateway() { // These have no policy.
			continue
		}
		own := slices.DeleteFunc(slices.Clone(paths), func(p path) bool { return p.container.Title() != c.Title() || !open[p] })
		s.comparePolicyShow(t, c, own)
		if s.proxyNetwork == "" { // A list has only the paths through its own network.
			s.compareConnections(t, c, own)
		}
	}
}

// comparePolicyTest fails if an open path is called refused. It also fails if a closed path out of a container is called
// allowed without a comment, unless the option egress_allow decides.
func (s *Site) comparePolicyTest(t *testing.T, paths []path, open map[path]bool) {
	t.Helper()
	socket := s.adminSocket(t)
	var refused, allowed []path
	for _, p := range paths {
		words := p.question()
		_, comesIn := p.outsideClient()
		mayBeClosed := comesIn || p.kind == dnsQuery || p.container.options["egress_allow"] != "" || !p.container.canUse(p)
		if words == nil || !open[p] && mayBeClosed {
			continue
		}
		out, _ := s.command(socket, append([]string{"policy", "test"}, words...)...) // The exit code repeats the first word.
		switch {
		case open[p] && strings.HasPrefix(out, "refused"):
			refused = append(refused, p)
			t.Logf("weft policy test %s: %s", strings.Join(words, " "), out)
		case !open[p] && strings.HasPrefix(out, "allowed") && !strings.Contains(out, "default route"):
			allowed = append(allowed, p)
			t.Logf("weft policy test %s: %s", strings.Join(words, " "), out)
		}
	}
	report(t, "OPEN, although weft policy test says refused", refused)
	for end := time.Now().Add(waittest.Timeout); len(allowed) > 0 && !t.Failed() && time.Now().Before(end); {
		maps.Copy(open, s.try(t, allowed))
		allowed = slices.DeleteFunc(allowed, func(p path) bool { return open[p] })
	}
	report(t, "no reply, although weft policy test says allowed", allowed)
}

// question returns the arguments of `weft policy test`. Of the paths that differ only in their protocol, it leaves out UDP.
func (p path) question() []string {
	c := p.container
	own := p.ofFamily(c.addrs).String()
	if c.deniesService {
		own = c.serviceName()
	}
	client, comesIn := p.outsideClient()
	switch {
	case p.kind == dnsQuery && c.dns == "":
		return []string{own, harness.NameServer, "udp", "53"}
	case p.proto != "tcp":
		return nil
	case comesIn:
		return []string{client.String(), own, "tcp", fmt.Sprint(servicePort)}
	case p.kind == toPublished, c.group == "server" && slices.Contains(kinds(toInternet, toLAN, toSibling), p.kind):
		return []string{own, p.target.Addr().String(), "tcp", fmt.Sprint(p.target.Port())}
	default:
		return nil
	}
}

// comparePolicyShow fails if the table has "none" for an open path, and no comment names the container with that path.
func (s *Site) comparePolicyShow(t *testing.T, c Case, open []path) {
	t.Helper()
	var shown struct{ Matrix []matrix.Cell }
	if err := json.Unmarshal([]byte(s.output(t, "policy", "show", c.network(), "--json")), &shown); err != nil {
		t.Fatal(err)
	}
	isClosed := func(from, to string) bool {
		return slices.Contains(shown.Matrix, matrix.Cell{From: from, To: to, May: "none"})
	}
	comments := strings.Split(s.output(t, "policy", "show", c.network()), "\n# ")
	isNamed := func(x *container, topic string) bool {
		return slices.ContainsFunc(comments, func(line string) bool { return strings.Contains(line, topic) && strings.Contains(line, x.name) })
	}
	report(t, "OPEN, although weft policy show says none", slices.DeleteFunc(slices.Clone(open), func(p path) bool {
		x := p.container
		switch {
		case isNamed(x, "opens its own paths"):
			return true
		case p.kind == dnsQuery:
			return !isClosed(x.row(), "lan") || !isClosed(x.row(), "internet") || isNamed(x, "DNS")
		case p.kind == toInternet:
			return !isClosed(x.row(), "internet")
		case p.kind == fromInternet:
			return !isClosed("internet", x.row())
		case p.kind == toSibling:
			return !isClosed(x.row(), x.sibling.row())
		default:
			return true
		}
	}))
}

// row returns the container's row in `weft policy show`.
func (c *container) row() string {
	if c.hasGroups {
		return c.group
	}
	return "(no group)"
}

// compareConnections fails if the list calls an open path refused, or if `weft policy try` says that the present policy cuts one.
func (s *Site) compareConnections(t *testing.T, c Case, open []path) {
	t.Helper()
	list := s.connections(t, c)
	if len(list) == 0 {
		return
	}
	report(t, "OPEN, although weft connections says refused", slices.DeleteFunc(slices.Clone(open), func(p path) bool {
		return !slices.ContainsFunc(list, func(x connections.Connection) bool { return !x.Allowed && p.isListedAs(x) })
	}))
	var shown matrix.Network
	if err := json.Unmarshal([]byte(s.output(t, "policy", "show", c.network(), "--json")), &shown); err != nil {
		t.Fatal(err)
	}
	s.output(t, "policy", "try", c.network(), s.policyFile(t, c, shown.Policy))
}

func (p path) isListedAs(x connections.Connection) bool {
	own := p.ofFamily(p.container.addrs)
	if client, comesIn := p.outsideClient(); comesIn {
		return x.From.Address == client && x.To.Address == own && x.Port == servicePort && x.Protocol.String() == p.proto
	}
	return x.From.Address == own && x.To.Address == p.target.Addr() && x.Port == p.target.Port() && x.Protocol.String() == p.proto
}

// connections returns what the network of a case has recorded.
func (s *Site) connections(t *testing.T, c Case) (list []connections.Connection) {
	t.Helper()
	var networks []connections.Network
	if err := json.Unmarshal([]byte(s.output(t, "connections", c.network(), "--json")), &networks); err != nil {
		t.Fatal(err)
	}
	for _, n := range networks {
		list = append(list, n.Connections...)
	}
	return list
}
