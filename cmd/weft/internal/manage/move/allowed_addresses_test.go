package move

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
)

func TestSenderGetsTheOptionInTheJournalAndStandbyANote(t *testing.T) {
	p := planOf(network{Name: "proxy", Driver: "bridge"}, network{})
	p.containers = decode[[]engine.Container](t, `[
		{"ID":"1","Name":"web","NetworkSettings":{"Networks":{"proxy":{"DriverOpts":{"group":"a"}}}}},
		{"ID":"2","Name":"vrrp","HostConfig":{"NetworkMode":"container:1","CapAdd":["NET_ADMIN"]}}]`)
	p.containers[0].Service = "site"
	for _, c := range p.containers {
		p.move.Members = append(p.move.Members, p.move.memberOf(c))
	}
	p.noteStandbys()
	p.allowAddresses(compare.Sender{Service: "web", Network: "proxy", Added: []netip.Prefix{netip.MustParsePrefix("10.0.0.66/32")}})
	if got := fmt.Sprint(p.move.Members[0].Wanted["proxy"].DriverOpts); got != "map[allowed_addresses:10.0.0.66 group:a]" {
		t.Errorf("the journal has the options %s", got)
	}
	notes := strings.Join(p.notes, "\n")
	for _, want := range []string{"If vrrp takes a further address", "where web connects to proxy", "Compose recreates web without that option"} {
		if !strings.Contains(notes, want) {
			t.Errorf("no %q in:\n%s", want, notes)
		}
	}
}
