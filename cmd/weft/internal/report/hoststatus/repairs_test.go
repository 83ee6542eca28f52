package hoststatus

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestStatusSummarizesRepairs(t *testing.T) {
	h := example()
	h.Networks[0].Link = "wfb1"
	h.Endpoints[0].Link = "wfv1"
	h.SetNames(map[string]string{h.Networks[0].ID: "blue"}, map[string]string{h.Endpoints[0].ID: "web"})
	h.Drift.Repaired = []string{
		"nft add table inet weft",
		"bridge wfb1: made",
		"bridge wfb1: accept_ra=0",
		"nft add element inet weft bridges { wfb1 }",
		"veth wfv1: isolated false, hairpin true",
		"iptables-nft -I FORWARD 1 -j ACCEPT",
		"sysctl net.ipv4.ip_forward=1",
		"not wanted, removed: link add link eth0 name eth0.7 type vlan id 7",
		"a line of a later release",
	}
	const want = `
  restored firewall rules
  restored interface wfb1 of network blue
  restored interface wfv1 of container web
  restored rules in the firewall's FORWARD chain
  restored kernel settings for forwarding
  removed stale interface eth0.7
  a line of a later release
`
	if got := h.text(Form{}); !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s\nwant at the end:%s", got, want)
	}
}

func TestDescribeRepairKnowsDatapathObjects(t *testing.T) {
	for _, object := range []fmt.Stringer{
		datapath.Bridge{Name: "a"}, datapath.VXLAN{Name: "a"}, datapath.Veth{Name: "a"}, datapath.Parent{Name: "a"},
		datapath.Child{Name: "a", Parent: "b"}, datapath.OVSPort{Name: "a"}, datapath.Forward{}, datapath.Neighbor{},
		datapath.Route{}, datapath.Rule{}, datapath.TableRoute{}, datapath.Socket{}, datapath.Shaper{}, datapath.Marker{},
	} {
		for line := range strings.Lines(object.String()) {
			if got := describeRepair(removedPrefix+line, nil); !strings.HasPrefix(got, "removed stale ") {
				t.Errorf("%T: got %q, want a description", object, got)
			}
		}
	}
}
