package hostinfo

import (
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestForeignListsOnlyWhatOthersAddedToOwnLinks(t *testing.T) {
	host := netnstest.Enter(t)
	host.Exec("sh", "-ec", `ours="up group $((0x77656674))"
		ip link add wfv1 $ours type veth peer name eth0
		ip link set eth0 up
		ip link add wfb1 $ours type bridge
		ip link add wfs1 $ours link eth0 type macvlan
		ip address add 192.0.2.1/24 dev eth0 valid_lft 3600 preferred_lft 3600
		ip address add 10.1.0.1/24 dev wfb1
		ip address add 169.254.1.1/32 dev wfs1
		ip route add 192.0.2.60 dev wfs1 proto 119
		ip route add default via 10.1.0.2 table 100

		ip address add 192.0.2.2/24 dev wfs1
		ip route add 198.51.100.0/24 dev wfs1 proto dhcp
		ip address add 10.2.0.9/24 dev wfb1 valid_lft 3600 preferred_lft 3600
		ip address add 169.254.2.2/16 dev wfv1
		ip route add default dev wfv1`)
	want := map[string][]string{
		"wfb1": {"the address 10.2.0.9/24"},
		"wfs1": {"the address 192.0.2.2/24", "a route to 198.51.100.0/24"},
		"wfv1": {"the address 169.254.2.2/16", "a default route"},
	}
	topology, err := ReadTopology(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range topology.Links {
		if expires := l.Name == "eth0" || l.Name == "wfb1"; l.Lease.IsValid() != expires {
			t.Errorf("%s has the lease %s", l.Name, l.Lease)
		}
		var got []string
		for _, added := range l.Foreign {
			got = append(got, added.Description)
		}
		if !slices.Equal(got, want[l.Name]) {
			t.Errorf("%s has %q, want %q", l.Name, got, want[l.Name])
		}
	}
}
