package driver

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/testutil/switchtest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestHostSubInterfaceMulticastReachesContainersButNotSwitch(t *testing.T) {
	t.Parallel()
	h := newChangingHost(t, "macvlan")
	h.router.Exec("nft", switchtest.Learn("eth0"))
	box, _ := h.run(t, net1, ep1, "20")
	link := record.OwnLink(net1)
	mac := strings.Fields(h.sh("ip -br link show " + link))[2]
	check := func(when string) {
		t.Helper()
		box.Exec("nft", "flush ruleset; "+switchtest.Learn("eth0"))
		waittest.Until(t, "the container hears the host's broadcast", func() bool {
			h.sh("ip neigh replace 10.9.0.99 dev " + link + " use") // this sends ARP requests
			return strings.Contains(box.Exec("nft", switchtest.ListLearned), mac)
		})
		if seen := switchtest.Sources(h.router.Exec("nft", switchtest.ListLearned)); slices.Contains(seen, mac) {
			t.Errorf("%s: the switch has seen %s of %s", when, mac, link)
		}
	}
	check("new link")

	h.change("nft delete table netdev weft") // earlier releases leave no filter either
	h.router.Exec("nft", "flush set netdev learn sources")
	check("after repair")
}
