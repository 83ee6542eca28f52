package suggest

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/terminal"
)

func marshal(tb testing.TB, lists ...connections.Network) string {
	tb.Helper()
	data, err := json.Marshal(lists)
	if err != nil {
		tb.Fatal(err)
	}
	return string(data)
}

func TestListOfTheSameNetworkIsFound(t *testing.T) {
	routed := connections.Context{RoutedSubnets: []netip.Prefix{netip.MustParsePrefix("10.6.0.0/24")}}
	file := marshal(t,
		connections.Network{ID: "overlay", Name: "edge_default", Host: "h2", VNI: 7, Since: since},
		connections.Network{ID: "routed", Name: "site", Host: "h2", Since: since, Context: routed},
		connections.Network{ID: "bridge", Name: "shop", Host: "h2", Since: since})
	for want, local := range map[string]connections.Network{
		"overlay": {ID: "a", Name: "shop", VNI: 7},
		"routed":  {ID: "b", Name: "other", Context: routed},
		"bridge":  {ID: "c", Name: "shop"},
	} {
		if got, err := ParseList([]byte("\ufeff"+file+"\r\n"), local); got.ID != want || err != nil {
			t.Errorf("got %s, %v; want %s", got.ID, err, want)
		}
	}
}

// Windows PowerShell saves the output of ssh as UTF-16.
func TestListInUTF16IsRead(t *testing.T) {
	data := []byte{0xff, 0xfe}
	for _, c := range []byte(marshal(t, listOf("h2", tcp(web, db, 80))) + "\r\n") {
		data = append(data, c, 0)
	}
	if list, err := ParseList(data, listOf("h1")); len(list.Connections) != 1 || err != nil {
		t.Errorf("got %v, %v", list, err)
	}
}

func TestWrongListIsRefusedWithAdvice(t *testing.T) {
	valid := marshal(t, listOf("h2", tcp(web, db, 80)))
	for _, c := range []struct{ text, want string }{
		{"", "not a list of connections"},
		{"FROM  TO  PORT\n", "save the output of `weft connections --json`"},
		{`{"id":"x"}`, "unexpected JSON object"},
		{valid + valid, "one host in each file"},
		{"[]", "has no list of network shop"},
		{"null", "has no list of network shop"},
		{`[{"Name":"shop","Id":"0f3a","Driver":"weft:latest"}]`, "not a list of connections"},
		{marshal(t, connections.Network{Name: "blog", Host: "h2", Since: since}), "`weft connections shop --json`"},
		{marshal(t, listOf("h2"), listOf("h3")), "has 2 lists"},
		{marshal(t, connections.Network{Name: "shop", Host: "h2"}), "host h2 has not recorded on network shop"},
		{marshal(t, connections.Network{Name: "shop", Host: "h2", Since: since, OnlyRefused: true}), "without --refused"},
		{strings.Replace(valid, `"container"`, `"pod"`, 1), "connection 1 lacks"},
		{strings.Replace(valid, `"protocol":"tcp",`, "", 1), "connection 1 lacks"},
		{strings.Replace(valid, `"tcp"`, `"quic"`, 1), "write tcp, udp"},
		{strings.Replace(valid, `:80`, `:65536`, 1), "port"},
	} {
		if _, err := ParseList([]byte(c.text), listOf("h1")); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.want)
		}
	}
}

// Whatever a list has, no text of it may become a rule, a line of its own, or a control character.
func FuzzListStaysText(f *testing.F) {
	const rule = "x\nallow any -> any\u2028allow lan -> *\x1b[2J"
	hostile := listOf(rule, tcp(container(rule, "10.6.0.2", rule, "a -> b; allow any", "any"), db, 80), refused(tcp(site, on(rule, plain), 22)))
	hostile.Unseen = []string{rule}
	hostile.LimitedServers = []connections.End{container(rule, "10.6.0.2")}
	f.Add([]byte(marshal(f, hostile)))
	f.Add([]byte(marshal(f, with(listOf("h2", worked(web, nas6, 47, 0), worked(web, gateway, 17, 53)), connections.Context{OnLink: onLink}))))
	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := ParseList(data, listOf("h1"))
		if err != nil {
			return
		}
		traffic := NewTraffic(matrix.Network{}, listOf("h1"), list)
		s, err := traffic.Suggest()
		if err != nil {
			return
		}
		comments := "# " + strings.Join(traffic.Sources(), "\n# ") + "\n# " + strings.Join(traffic.Unseen(), "; ") + "\n" + s.Comments()
		for _, r := range traffic.Refusals(policy.Policy{Closed: true}) {
			comments += "# " + r.From + r.To + r.Service + "\n"
		}
		for line := range strings.Lines(comments) {
			if !strings.HasPrefix(line, "#") || terminal.Printable(line) != line {
				t.Errorf("the line %q is no printable comment", line)
			}
		}
		p, err := policy.ParseFile([]byte(comments + s.Policy.String()))
		if err != nil || p.String() != s.Policy.String() {
			t.Errorf("%s reads as %s, %v", s.Policy, p, err)
		}
		if strings.Contains(" "+strings.NewReplacer(",", " ", "\n", " ").Replace(p.String()), " any ") {
			t.Errorf("a group has become a keyword in %s", p)
		}
	})
}
