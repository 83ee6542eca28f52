package suggest

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/datapath"
)

var (
	since = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

	web      = container("web", "10.6.0.2", "web")
	db       = container("db", "10.6.0.3", "db")
	plain    = container("plain", "10.6.0.4")
	gateway  = end(connections.Gateway, "10.6.0.1")
	thisHost = end(connections.Host, "10.6.0.1")
	laptop   = end(connections.Outside, "192.168.1.7")
	site     = end(connections.Outside, "8.8.8.8")
	site6    = end(connections.Outside, "2620:fe::fe")
	nas6     = end(connections.Outside, "2a01:1:2:3::7")
	onLink   = []netip.Prefix{netip.MustParsePrefix("2a01:1:2:3::/64")}
)

func end(kind connections.Kind, address string) connections.End {
	return connections.End{Kind: kind, Address: netip.MustParseAddr(address)}
}

func container(name, address string, groups ...string) connections.End {
	e := end(connections.Container, address)
	e.Name, e.Groups = name, groups
	return e
}

func on(host string, e connections.End) connections.End {
	e.Host = host
	return e
}

// worked returns a connection that was allowed, and if it is TCP, accepted.
func worked(from, to connections.End, proto datapath.Proto, port uint16) connections.Connection {
	return connections.Connection{
		From: from, To: to, Protocol: connections.Protocol(proto), Port: port, Count: 1,
		Established: proto == datapath.TCP, Allowed: true, First: since, Last: since,
	}
}

func tcp(from, to connections.End, port uint16) connections.Connection {
	return worked(from, to, datapath.TCP, port)
}

func unanswered(c connections.Connection) connections.Connection {
	c.Established = false
	return c
}

func refused(c connections.Connection) connections.Connection {
	c.Established, c.Allowed = false, false
	return c
}

func listOf(host string, list ...connections.Connection) connections.Network {
	return connections.Network{ID: "id-on-" + host, Name: "shop", Host: host, Recording: true, Since: since, Connections: list}
}

func with(n connections.Network, c connections.Context) connections.Network {
	n.Context = c
	return n
}

func member(e connections.End) matrix.Member {
	m := matrix.Member{Groups: e.Groups, Addrs: []netip.Addr{e.Address}, Host: e.Host}
	if e.Name != "" {
		m.Names = []string{e.Name}
	}
	return m
}

func TestSuggestionHasNarrowRulesAndExplainsTheRest(t *testing.T) {
	const closed, open = "policy=closed; egress_policy=none; ", "policy=closed; egress_policy=any; "
	const forRoute = "; allow * -> lan udp 53"
	scanned := listOf("h1", tcp(web, db, 5432), tcp(container("nmap", "fd00::9", "tools"), db, 5432))
	scanned.LimitedClients = []connections.End{container("nmap", "10.6.0.9", "tools")}
	flooded := listOf("h1", tcp(site, web, 80))
	flooded.LimitedServers = []connections.End{web}
	for _, c := range []struct {
		name    string
		network matrix.Network
		lists   []connections.Network
		want    string
		comment string
	}{
		{
			name: "zones and ports",
			lists: []connections.Network{listOf("h1", tcp(laptop, web, 80), tcp(thisHost, web, 80), tcp(web, site, 443), tcp(web, site6, 443),
				tcp(web, db, 81), tcp(web, db, 80), tcp(web, db, 5432), worked(web, db, datapath.UDP, 53), worked(web, db, policy.ICMP, 0))},
			want: closed + "allow host -> web tcp 80; allow lan -> web tcp 80; allow web -> db tcp 80-81,5432 udp 53 icmp; allow web -> internet tcp 443",
		},
		{
			name:    "the gateway's ping needs no rule, but the default route does",
			lists:   []connections.Network{listOf("h1", tcp(web, db, 80), worked(web, gateway, policy.ICMP, 0))},
			want:    closed + "allow web -> db tcp 80" + forRoute,
			comment: "allow * -> lan udp 53 was not recorded",
		},
		{
			name:  "the gateway's DNS needs a rule if nothing else leaves",
			lists: []connections.Network{listOf("h1", worked(web, gateway, datapath.UDP, 53))},
			want:  closed + "allow web -> host udp 53",
		},
		{
			name:  "but not otherwise",
			lists: []connections.Network{listOf("h1", worked(db, gateway, datapath.UDP, 53), tcp(web, site, 443))},
			want:  closed + "allow web -> internet tcp 443",
		},
		{
			name:  "nor with dns=true",
			lists: []connections.Network{with(listOf("h1", worked(web, gateway, datapath.UDP, 53), tcp(web, db, 80)), connections.Context{OwnDNS: true})},
			want:  closed + "allow web -> db tcp 80" + forRoute,
		},
		{
			name:    "on-link prefix",
			lists:   []connections.Network{with(listOf("h1", tcp(web, nas6, 445)), connections.Context{OnLink: onLink})},
			want:    closed + "allow web -> lan,internet tcp 445",
			comment: "which need both: 2a01:1:2:3::7;",
		},
		{
			name:    "no group",
			lists:   []connections.Network{listOf("h1", tcp(web, on("h2", plain), 80), tcp(end(connections.Unknown, "10.6.0.77"), container("cam", "10.6.0.5", "_cam"), 81))},
			want:    closed + "allow * -> * tcp 81; allow web -> * tcp 80" + forRoute,
			comment: "# warning: * covers all containers, and stands for those without a group: 10.6.0.77, cam, plain on h2;",
		},
		{
			name: "containers that have got groups since",
			network: matrix.Network{Members: []matrix.Member{
				member(container("plain", "10.6.0.8", "jobs")), member(on("h2", container("", "10.6.0.9", "cache"))),
			}},
			lists:   []connections.Network{listOf("h1", tcp(plain, on("h2", container("", "10.6.0.9")), 6379))},
			want:    closed + "allow jobs -> cache tcp 6379" + forRoute,
			comment: "# warning: the connections on h2 are missing",
		},
		{
			name:    "the narrowest of several groups",
			network: matrix.Network{Members: []matrix.Member{member(container("idle", "10.6.0.7", "all-apps", "idle"))}},
			lists:   []connections.Network{listOf("h1", tcp(container("api", "10.6.0.6", "all-apps", "api"), db, 80))},
			want:    closed + "allow api -> db tcp 80" + forRoute,
			comment: "# warning: no connection was seen of idle\n",
		},
		{
			name:    "a protocol without a name",
			lists:   []connections.Network{listOf("h1", worked(web, db, 47, 0), worked(web, db, datapath.UDP, 500))},
			want:    closed + "allow web -> db" + forRoute + "; deny web -> db udp 1-499,501-65535 tcp sctp icmp",
			comment: "# warning: allow web -> db has no ports",
		},
		{
			name:    "refused",
			lists:   []connections.Network{listOf("h1", tcp(web, db, 80), refused(tcp(db, web, 22)))},
			want:    closed + "allow web -> db tcp 80" + forRoute,
			comment: "# left out, because a policy has refused them:\n#   allow db -> web tcp 22\n",
		},
		{
			name:    "unanswered",
			lists:   []connections.Network{listOf("h1", tcp(web, db, 80), unanswered(tcp(web, db, 22)), worked(web, db, datapath.UDP, 0))},
			want:    closed + "allow web -> db tcp 80" + forRoute,
			comment: "# left out, because no server has accepted them:\n#   allow web -> db tcp 22\n",
		},
		{
			name:    "a scanner, also at its other address and in another host's list",
			lists:   []connections.Network{scanned, listOf("h2", tcp(on("h1", container("", "10.6.0.9", "tools")), container("cache", "10.6.0.8", "cache"), 6379))},
			want:    closed + "allow web -> db tcp 5432" + forRoute,
			comment: "as a port scan does:\n#   allow tools -> cache tcp 6379\n#   allow tools -> db tcp 5432\n",
		},
		{
			name:    "too many clients",
			lists:   []connections.Network{flooded},
			want:    closed + "allow internet -> web tcp 80" + forRoute,
			comment: "more than weft records for web\n",
		},
		{
			name:    "the present policy's subnets and deny rules",
			network: matrix.Network{Policy: "policy=closed; allow 192.168.1.0/24 -> web; deny web -> db tcp 22"},
			lists:   []connections.Network{listOf("h1", tcp(laptop, web, 80), tcp(web, db, 22))},
			want:    closed + "allow 192.168.1.0/24 -> web tcp 80" + forRoute + "; deny web -> db tcp 22",
			comment: "once worked: web -> db tcp 22\n",
		},
		{
			name:    "a subnet with private and public addresses",
			network: matrix.Network{Policy: "policy=closed; egress_policy=any; allow 0.0.0.0/0 -> web tcp 443; allow lan -> db"},
			lists:   []connections.Network{listOf("h1", tcp(site, web, 443), tcp(laptop, db, 5432), tcp(web, site, 443))},
			want:    closed + "allow internet -> web tcp 443; allow lan -> db tcp 5432; allow web -> internet tcp 443",
		},
		{
			name:    "a path that was closed after its connection",
			network: matrix.Network{Policy: "policy=closed; allow web -> db"},
			lists:   []connections.Network{listOf("h1", tcp(web, db, 5432), tcp(laptop, db, 5432))},
			want:    closed + "allow lan -> db tcp 5432; allow web -> db tcp 5432" + forRoute,
			comment: "# warning: the rules allow connections that once worked, and that the present policy refuses: 192.168.1.7 -> db tcp 5432\n",
		},
		{
			name:    "egress_allow on another host only",
			lists:   []connections.Network{listOf("h1", tcp(web, db, 80)), with(listOf("h2"), connections.Context{EgressAllow: true})},
			want:    open + "allow web -> db tcp 80",
			comment: "# warning: everything may leave on h1,",
		},
		{
			name:    "a saved list of a host that no longer records",
			network: matrix.Network{Members: []matrix.Member{member(web), member(db)}},
			lists:   []connections.Network{{Host: "h1"}, listOf("h1", tcp(web, db, 80), tcp(web, site, 443))},
			want:    closed + "allow web -> db tcp 80; allow web -> internet tcp 443",
		},
		{
			name:    "no list of this host",
			network: matrix.Network{Members: []matrix.Member{member(plain)}},
			lists:   []connections.Network{{Host: "h1"}, listOf("h2", tcp(web, db, 80))},
			want:    closed + "allow web -> db tcp 80" + forRoute,
			comment: "# warning: the connections on h1 are missing",
		},
		{
			name:  "the same list twice",
			lists: []connections.Network{listOf("h1"), listOf("h2", tcp(web, site, 443)), listOf("h2", tcp(web, site, 443))},
			want:  closed + "allow web -> internet tcp 443",
		},
		{
			name: "other hosts of a routed network",
			lists: []connections.Network{with(listOf("h1", tcp(web, end(connections.Outside, "10.6.0.99"), 80)),
				connections.Context{RoutedSubnets: []netip.Prefix{netip.MustParsePrefix("10.6.0.0/24")}})},
			want: closed + "allow web -> 10.6.0.0/24 tcp 80",
		},
		{
			name:    "egress_allow",
			lists:   []connections.Network{with(listOf("h1", tcp(web, laptop, 80), tcp(laptop, web, 81)), connections.Context{EgressAllow: true})},
			want:    open + "allow lan -> web tcp 81",
			comment: "egress_allow decides",
		},
		{
			name:    "egress=engine",
			network: matrix.Network{EngineEgress: true},
			lists:   []connections.Network{listOf("h1", tcp(web, db, 80), tcp(thisHost, db, 81))},
			want:    open + "allow lan,internet -> *; allow web -> db tcp 80",
			comment: "# warning: with egress=engine, published ports",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := NewTraffic(c.network, c.lists[0], c.lists[1:]...).Suggest()
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.ReplaceAll(strings.TrimSpace(s.Policy.String()), "\n", "; "); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			if !strings.Contains(s.Comments(), c.comment) || c.comment == "" && len(s.Warnings)+len(s.LeftOut) > 0 {
				t.Errorf("got the comments\n%swant %q", s.Comments(), c.comment)
			}
		})
	}
}

func TestSuggestionThatNoPolicyCanHoldIsRefused(t *testing.T) {
	list := listOf("h1")
	for i := range 300 {
		list.Connections = append(list.Connections, tcp(web, container("", "10.6.0.3", fmt.Sprint("g", i)), 80))
	}
	if _, err := NewTraffic(matrix.Network{}, list).Suggest(); err == nil || !strings.Contains(err.Error(), "groups") {
		t.Errorf("got %v", err)
	}
}

func TestRefusalsCountOnceAndBeginWithThoseThatWork(t *testing.T) {
	nmap, later := container("nmap", "10.6.0.9", "tools"), tcp(on("h1", web), db, 5432)
	later.Last = since.Add(time.Minute)
	local := listOf("h1", tcp(web, on("h2", container("", "10.6.0.3", "db")), 5432), tcp(laptop, web, 80), tcp(nmap, web, 80),
		unanswered(tcp(thisHost, web, 22)), refused(tcp(site, web, 80)), tcp(web, site, 25))
	local.LimitedClients = []connections.End{nmap}
	traffic := NewTraffic(matrix.Network{Policy: "deny web -> internet tcp 25"}, local, listOf("h2", later))
	p, err := policy.Parse("policy=closed; egress_policy=none; allow 192.168.1.0/24 -> web tcp 80")
	if err != nil {
		t.Fatal(err)
	}
	want := []Refusal{
		{"web", "db on h2", "tcp 5432", later.Last, Cut, "policy=closed"},
		{"nmap", "web", "tcp 80", since, CutScanner, "policy=closed"},
		{"host", "web", "tcp 22", since, Unanswered, "policy=closed"},
		{"8.8.8.8", "web", "tcp 80", since, AlreadyRefused, "policy=closed"},
		{"web", "8.8.8.8", "tcp 25", since, AlreadyRefused, "egress_policy=none"},
	}
	if diff := cmp.Diff(want, traffic.Refusals(p)); diff != "" {
		t.Error(diff)
	}
}
