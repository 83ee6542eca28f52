package discovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

// manyServices returns a translated response that exceeds an Ethernet frame.
func manyServices(t *testing.T, more ...string) *dns.Msg {
	t.Helper()
	var records []string
	for i := range 40 {
		name := fmt.Sprintf("Web%d._http._tcp.local.", i)
		records = append(records, "_http._tcp.local. 9 PTR "+name, name+" 9 SRV 0 0 80 box.local.")
	}
	return testView().responseOut(parsed(t, response(t, slices.Concat(records, more)...)), web, &services{})
}

func unpacked(t *testing.T, packet []byte) *dns.Msg {
	t.Helper()
	m := &dns.Msg{}
	if err := m.Unpack(packet); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestOnlySingleRecordsExceedTheMTU(t *testing.T) {
	hugeText := "Web0._http._tcp.local. 9 TXT" + strings.Repeat(" "+strings.Repeat("x", 250), 7)
	for _, size := range []int{548, 1252, 1472} {
		m := manyServices(t, hugeText)
		var got []dns.RR
		for _, packet := range splitResponse(m, size) {
			part := unpacked(t, packet)
			if len(packet) > size && len(part.Answer)+len(part.Extra) > 1 || part.Truncated || !marked(part, 5353) {
				t.Errorf("%d of %d bytes: %v", len(packet), size, part)
			}
			got = append(got, part.Answer...)
		}
		if want := slices.Concat(m.Answer, m.Extra); !slices.EqualFunc(got, want, dns.IsDuplicate) {
			t.Errorf("%d bytes: records %v, want %v", size, got, want)
		}
	}
}

func TestLegacyReplyIsTruncatedAtTheMTU(t *testing.T) {
	query := new(dns.Msg).SetQuestion("_http._tcp.local.", dns.TypePTR)
	for answers, truncated := range map[int]bool{2: false, 80: true} {
		records := manyServices(t).Answer
		packet := truncateResponse(&dns.Msg{Answer: records[:answers], Extra: records[answers:]}, query, 1472)
		if m := unpacked(t, packet); len(packet) > 1472 || len(packet) < 1400 || m.Truncated != truncated || m.Id != query.Id {
			t.Errorf("%d answers: %d bytes, %v", answers, len(packet), m)
		}
	}
}

func TestQueryIsSplitIntoLimitedPackets(t *testing.T) {
	packets := splitQuery(slices.Repeat([]dns.Question{typeQuestion("_http._tcp")}, 2000), 548)
	if len(packets) != maxPackets || slices.ContainsFunc(packets, func(p []byte) bool { return !fits(p, 548) }) {
		t.Errorf("%d packets, the first of %d bytes", len(packets), len(packets[0]))
	}
}
