package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

func TestUnreachableRoutedContainerGetsItsCause(t *testing.T) {
	dropped := map[Where][]nettrace.Seen{AtHost: {{Family: "inet", Table: "weft", Chain: "to_bridge", Rule: 4, Dropped: true}}}
	droppedEarly := map[Where][]nettrace.Seen{AtHost: {{Family: "inet", Table: "weft", Chain: "reverse_path", Rule: 4, Dropped: true}}}
	for _, c := range []struct {
		from               netip.Addr
		seen               map[Where][]nettrace.Seen
		announcement, want string
	}{
		{far, dropped, record.Announced, "only at published ports"},
		{addr1, dropped, record.Announced, "ip route get 10.1.0.2"},
		{addr1, droppedEarly, record.Announced, "ip route get 10.1.0.2"},
		{far, nil, record.Drained, "weft drain --undo b"},
		{far, nil, record.Waiting, "health check"},
		{far, nil, record.Announced, "ask again"},
	} {
		f := facts()
		f.Networks[0].Mode, f.Networks[0].Subnets = record.ModeRouted, []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}}
		f.Endpoints = []status.Endpoint{{ID: "b", Announcement: c.announcement}}
		f.From, f.Port, f.Outcome, f.Seen = Side{Kind: Address, Name: c.from.String(), Addr: c.from}, 80, nettrace.Silent, c.seen
		if a := Explain(f); a.Reachable || !strings.Contains(a.Why+a.Do, c.want) {
			t.Errorf("from %s, %s: %s; %s; want %q", c.from, c.announcement, a.Why, a.Do, c.want)
		}
	}
}

func TestUnannouncedSenderIsBlamedInsteadOfTheFarEnd(t *testing.T) {
	for _, c := range []struct {
		announcement string
		outcome      nettrace.Outcome
		want, do     string
	}{
		{record.Drained, nettrace.Silent, "not-announced a", "weft drain --undo a"},
		{record.Waiting, nettrace.Silent, "not-announced a", "the check must"},
		{record.Announced, nettrace.Silent, "no-answer-elsewhere 192.0.2.9", ""},
		{record.Drained, nettrace.Refused, "not-listening 192.0.2.9", ""},
		{record.Drained, nettrace.Answered, "reachable", ""},
	} {
		f := facts()
		f.Endpoints = []status.Endpoint{{ID: "a", Announcement: c.announcement}}
		f.To, f.Outcome = Side{Kind: Address, Name: far.String(), Addr: far}, c.outcome
		f.Seen = map[Where][]nettrace.Seen{AtHost: passes(false, "left")}
		if a := Explain(f); a.Minimal() != c.want || !strings.Contains(a.Do, c.do) {
			t.Errorf("%+v: %s; %s", c, a.Minimal(), a.Do)
		}
	}
}
