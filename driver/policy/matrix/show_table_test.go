package matrix

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

func addrs(s string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(s)} }

func testNetwork() Network {
	return Network{
		ID: "abcdef", Name: "blue",
		Policy: "policy=closed\nallow * -> web tcp 80,443\nallow web -> db tcp 5432\n" +
			"allow lan -> web icmp\nallow db -> 10.9.0.0/16\ndeny guest -> web tcp 443\n",
		Members: []Member{
			{Endpoint: "e1e1e1e1", Names: []string{"front"}, Groups: []string{"web"}, Addrs: addrs("10.44.0.2")},
			{Names: []string{"pg"}, Groups: []string{"db"}, Addrs: addrs("10.44.0.3"), Host: "two"},
			{Endpoint: "e3e3e3e3", Names: []string{"visitor"}, Groups: []string{"guest", "web"}, Addrs: addrs("10.44.0.4")},
			{Endpoint: "e4e4e4e4", Names: []string{"plain"}, Addrs: addrs("10.44.0.5")},
			{Addrs: addrs("10.44.9.1"), IsHost: true, Groups: []string{"host"}},
		},
	}
}

func TestMatrixShowsAllowedPortsBetweenGroups(t *testing.T) {
	cells, err := testNetwork().Matrix()
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, r := range Rows(cells) {
		got.WriteString(strings.Join(r, " | ") + "\n")
	}
	want := strings.TrimLeft(`
FROM / TO | (no group) | db | guest | guest,web | web | host | lan | internet | 10.9.0.0/16
(no group) | none | none | none | tcp 80,443 | tcp 80,443 | none | none | none | none
db | none | none | none | tcp 80,443 | tcp 80,443 | none | none | none | all
guest | none | none | none | tcp 80 | tcp 80 | none | none | none | none
guest,web | none | tcp 5432 | none | tcp 80 | tcp 80 | none | none | none | none
web | none | tcp 5432 | none | tcp 80,443 | tcp 80,443 | none | none | none | none
host | none | none | none | icmp | icmp | - | - | - | -
lan | none | none | none | icmp | icmp | - | - | - | -
internet | none | none | none | none | none | - | - | - | -
10.9.0.0/16 | none | none | none | icmp | icmp | - | - | - | -
`, "\n")
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", got.String(), want)
	}
	open := Network{Policy: "policy=open\ndeny * -> * tcp 22 udp\n", Members: []Member{{}}}
	if cells, err = open.Matrix(); err != nil || cells[0].May != "all but tcp 22 udp" {
		t.Errorf("%v, %v", cells, err)
	}
	many := Network{Policy: "policy=closed\negress_policy=none\nallow a,b,c,d,e,f,g,h -> i tcp 1\n"}
	if cells, err = many.Matrix(); err != nil || len(Rows(cells)) != 9 {
		t.Errorf("%v, %v", Rows(cells), err)
	}
}

// A group without containers may be misspelled in a rule, or in a container's options.
func TestEmptyListsGroupsWithoutContainers(t *testing.T) {
	n := testNetwork()
	n.Policy += "allow wbe -> db\ndeny * -> vault\n"
	if got, err := n.Empty(); err != nil || !slices.Equal(got, []string{"vault", "wbe"}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestQueryReturnsVerdictAndDecidingRule(t *testing.T) {
	red := Network{ID: "123456", Policy: "policy=closed\nallow lan -> *\n", Members: []Member{{Names: []string{"other"}, Addrs: addrs("10.50.0.2")}}}
	list := []Network{red, testNetwork()}
	caged := Network{ID: "777777", Name: "caged", Policy: "policy=open\n",
		EgressAllow: "api.github.com,10.8.0.0/16,192.168.1.5:11434,10.44.9.2; ci -> git.example:22,192.168.1.6:5000", Members: []Member{
			{Names: []string{"runner"}, Groups: []string{"ci"}, Addrs: addrs("10.60.0.3")},
			{Names: []string{"agent"}, Addrs: addrs("10.60.0.2")}, {Addrs: addrs("10.44.9.2"), IsHost: true}, {Addrs: addrs("10.8.0.1"), IsHost: true},
		}}
	list = append(list, caged)
	byName := "egress_allow, unless the program asks for a name that it lists"
	for question, want := range map[string]string{
		"agent internet tcp 443":      "no caged " + byName,
		"agent 8.8.8.8 tcp 22":        "no caged egress_allow",
		"runner 8.8.8.8 tcp 22":       "no caged " + byName,
		"runner 192.168.1.6 tcp 5000": "yes caged egress_allow",
		"agent 192.168.1.6 tcp 5000":  "no caged egress_allow",
		"agent internet":              "no caged egress_allow",
		"agent 10.8.3.4 udp 53":       "yes caged egress_allow",
		"agent 192.168.1.5 tcp 11434": "yes caged egress_allow",
		"agent 192.168.1.5 udp 11434": "no caged egress_allow",
		"agent 10.44.9.2 tcp 22":      "yes caged egress_allow",
		"agent 10.8.0.1 tcp 22":       "no caged egress_allow",
		"agent host tcp 443":          "no caged egress_allow",
		"internet agent tcp 80":       "yes caged policy=open",
		"front pg tcp 5432":           "yes blue allow web -> db tcp 5432",
		"front pg tcp 5433":           "no blue policy=closed",
		"e1e1 10.44.0.3":              "no blue policy=closed",
		"visitor front tcp 443":       "no blue deny guest -> web tcp 443",
		"visitor front tcp 80":        "yes blue allow * -> web tcp 80,443",
		"Guest WEB tcp 443":           "no blue deny guest -> web tcp 443",
		"host front":                  "yes blue allow lan -> web icmp",
		"10.44.9.1 front":             "yes blue allow lan -> web icmp",
		"192.168.1.9 front icmp":      "yes blue allow lan -> web icmp",
		"internet front icmp":         "no blue policy=closed",
		"db 10.9.3.4 udp 53":          "yes blue allow db -> 10.9.0.0/16",
		"db internet tcp 443":         "no blue egress_policy=none",
		"pg other tcp 443":            "no blue egress_policy=none",
		"other pg tcp 443":            "no blue policy=closed",
		"other internet tcp 443":      "yes 123456 egress_policy=any",
		"front nobody":                "nobody: not a container, group or address",
		"host internet":               "neither is a container or a group",
		"front pg tcp":                "write a protocol and a port",
		"front pg tpc 1":              "not a protocol",
		"front pg tcp 0":              "from 1 to 65535",
	} {
		words := strings.Fields(question)
		proto, port, err := ParsePorts(words[2:])
		var a Answer
		if err == nil {
			a, err = Ask(list, Question{From: words[0], To: words[1], Proto: proto, Port: port})
		}
		got := map[bool]string{true: "yes ", false: "no "}[a.Allowed] + a.Network + " " + a.By
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || err == nil && got != want {
			t.Errorf("%s: %s, want %s", question, got, want)
		}
	}
}

// No policy describes the traffic that leaves a network through an egress gateway container.
func TestQueryThroughEgressGatewayIsRejected(t *testing.T) {
	n := Of(record.Network{ID: "n", Options: record.Options{Via: record.Via{Group: "vpn"}}}, []record.Endpoint{{ID: "web1"}, {ID: "web2"}})
	if cells, err := n.Matrix(); err == nil || !strings.Contains(err.Error(), "egress=group:vpn") {
		t.Errorf("the table: %v, %v", cells, err)
	}
	for to, refused := range map[string]bool{"host": true, "lan": true, "web2": false} {
		if a, err := Ask([]Network{n}, Question{From: "web1", To: to}); (err != nil) != refused {
			t.Errorf("to %s: %+v, %v", to, a, err)
		}
	}
}
