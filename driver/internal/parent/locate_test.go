package parent

import (
	"context"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestStoredIdentityStaysCompatible(t *testing.T) {
	compattest.Stored(t, "parent", Identity{})
}

type linkList []datapath.LinkFacts

func (list linkList) host() HostLinks {
	return HostLinks{
		Links: func() ([]datapath.LinkFacts, error) { return list, nil },
		Link: func(_ context.Context, name string) (datapath.LinkFacts, bool, error) {
			for _, link := range list {
				if link.Name == name {
					return link, true, nil
				}
			}
			return datapath.LinkFacts{}, false, nil
		},
	}
}

// device returns a link with an address in the network's subnet.
func device(name, kind string, mac byte) datapath.LinkFacts {
	return datapath.LinkFacts{Name: name, Kind: kind, Up: true, MAC: datapath.MAC{2, mac}, Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.9/24")}}
}

func card(name string, mac byte) datapath.LinkFacts { return device(name, "", mac) }

func vlan(name string, id int) datapath.LinkFacts {
	link := device(name, "vlan", 1)
	link.VLAN = id
	return link
}

func port(link datapath.LinkFacts, master string) datapath.LinkFacts {
	link.Master, link.Addrs = master, nil
	return link
}

func TestLocateFindsOnlyTheSameLink(t *testing.T) {
	eth0, eth1 := card("eth0", 1), card("eth1", 2)
	for name, c := range map[string]struct {
		before, after linkList // The first link of before is the parent.
		moved         string   // the parent in the record, if the network has moved
		ownVLAN       bool
		want          string // "" means a refusal
	}{
		"VLAN missing":         {before: linkList{vlan("red", 10), eth0}, after: linkList{eth0, vlan("blue", 20)}},
		"VLAN renamed":         {before: linkList{vlan("red", 10), eth0}, after: linkList{eth0, vlan("v10", 10)}, want: "v10"},
		"card renamed":         {before: linkList{eth0}, after: linkList{card("lan", 1), vlan("red", 10)}, want: "lan"},
		"card replaced":        {before: linkList{eth0, eth1}, after: linkList{card("eth0", 3), eth1}, want: "eth0"},
		"names swapped":        {before: linkList{eth0, eth1}, after: linkList{card("eth0", 2), card("eth1", 1)}, want: "eth1"},
		"name taken":           {before: linkList{eth0, eth1}, after: linkList{card("eth0", 2)}},
		"duplicate left":       {before: linkList{eth0, card("wan", 1)}, after: linkList{card("wan", 1)}},
		"either one renamed":   {before: linkList{eth0, card("wan", 1)}, after: linkList{card("new", 1)}},
		"beside a duplicate":   {before: linkList{eth0, card("wan", 1)}, after: linkList{card("new", 1), card("wan", 1)}, want: "new"},
		"renamed and bridged":  {before: linkList{eth0}, after: linkList{port(card("lan", 1), "br0"), device("br0", "bridge", 9)}, want: "br0"},
		"bonded":               {before: linkList{eth0, eth1}, after: linkList{port(card("eth0", 2), "bond0"), device("bond0", "bond", 2)}, want: "bond0"},
		"bridge missing":       {before: linkList{device("br0", "bridge", 1), eth0}, after: linkList{eth0}},
		"not bridged yet":      {before: linkList{eth0}, moved: "br0", after: linkList{port(eth0, "")}},
		"moved to VLAN's card": {before: linkList{vlan("red", 10), eth0}, moved: "eth0", after: linkList{eth0, port(vlan("red", 10), "")}, want: "red"},
		"trunk renamed":        {before: linkList{eth0}, ownVLAN: true, after: linkList{port(card("lan", 1), "br0")}, want: "lan"},
		"trunk's name taken":   {before: linkList{eth0, eth1}, ownVLAN: true, after: linkList{card("eth0", 2)}},
	} {
		t.Run(name, func(t *testing.T) {
			n := record.Network{Subnets: []record.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}}}
			n.Parents = []datapath.Parent{{Name: c.before[0].Name, Existing: true}}
			if c.ownVLAN {
				n.Parents = append(n.Parents, datapath.Parent{Name: "eth0.10", Lower: "eth0", VLAN: 10})
			}
			n.Options.Parent = n.Parent()
			n.Identify(c.before[0].MAC)
			if c.moved != "" {
				n.Parents[0].Name = c.moved
			}
			id, err := Identify(t.Context(), c.before.host(), n, Identity{})
			if err != nil {
				t.Fatal(err)
			}
			at, err := Locate(t.Context(), c.after.host(), n, id, false)
			if err != nil || at.Lowest != c.want || (at.Cause != "") != (c.want == "") {
				t.Errorf("got %+v, %v; want %q", at, err, c.want)
			}
		})
	}
}
