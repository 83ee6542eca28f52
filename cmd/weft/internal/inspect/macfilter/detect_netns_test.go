package macfilter

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/switchtest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestDetectTellsFilterFromOtherFaults(t *testing.T) {
	const (
		card    = "02:00:00:00:00:10"
		macvlan = "ip link add inner link lan0 type macvlan mode bridge"
		address = "; ip addr add 10.9.0.10/24 dev lan0"
		bridge  = `ip link set lan0 down; ip link set lan0 name card up; ip link add lan0 up address ` + card + ` type bridge
			ip link set card master lan0; ip link add veth0 up master lan0 type veth peer name inner`
		dropBridged = "; nft 'table bridge f { chain c { type filter hook forward priority 0; policy drop; }; }'"
		isolate     = "; bridge link set dev card isolated on; bridge link set dev veth0 isolated on"
		dropReplies = "nft 'table arp f { chain c { type filter hook output priority 0; arp daddr ether != " + card + " drop; }; }'"
	)
	filter := "nft '" + switchtest.OnlyMAC("eth0", card) + "'"
	for name, tc := range map[string]struct {
		host, router string
		want         Verdict
	}{
		"no filter":               {macvlan + address, "", Passes},
		"source filter":           {macvlan + address, filter, Filtered},
		"destination filter":      {macvlan + address, dropReplies, Filtered},
		"host without an address": {macvlan, filter, Filtered},
		"bridge":                  {bridge + address, filter, Filtered},
		"gateway off":             {macvlan + address, "ip addr flush dev eth0", Unknown},
		"firewall on the bridge":  {bridge + address + dropBridged, "", Unknown},
		"isolated ports":          {bridge + address + isolate, "", Unknown},
		"port out of its bridge":  {bridge + address + "; ip link set veth0 nomaster", "", Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			host, router, container := netnstest.Enter(t), netnstest.New(t), netnstest.New(t)
			host.Exec("sh", "-ec", "ip link add lan0 up address "+card+" type veth peer name far; "+tc.host)
			router.Take("far", "eth0", netip.MustParsePrefix("10.9.0.1/24"))
			router.Exec("sh", "-ec", tc.router)
			container.Take("inner", "eth0", netip.MustParsePrefix("10.9.0.20/24"))
			path := Path{Link: "lan0", Container: netip.MustParseAddr("10.9.0.20"), Gateway: netip.MustParseAddr("10.9.0.1")}
			outside, inside := open(t, host), open(t, container)
			waittest.For(t, "the verdict, once the links forward", func() error {
				got, err := Detect(t.Context(), outside, inside, path)
				if got == Filtered && tc.want == Unknown {
					t.Fatal("a filter is reported")
				}
				if err == nil && got != tc.want {
					err = fmt.Errorf("verdict %d, want %d", got, tc.want)
				}
				return err
			})
		})
	}
}

func open(t *testing.T, ns *netnstest.NS) (opened *nettrace.Namespace) {
	t.Helper()
	var err error
	ns.Do(func() { opened, err = nettrace.Here() })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(opened.Close)
	return opened
}
