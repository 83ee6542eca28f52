package driver

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/handover"
)

// projectRig creates and removes networks as Compose does: a network keeps its name, and gets a new ID.
type projectRig struct {
	*rig
	created   int
	ids       map[string]string   // by network name
	subnets   map[string]int      // the second byte of each network's subnet, by its name
	endpoints map[string][]string // by network name
	names     map[netip.Addr]string
	hasNames  bool // whether the engine sends the names of containers
}

// Subnets from this number on are those that the user chose.
const firstChosen = 100

func newProjectRig(t *testing.T) *projectRig {
	t.Helper()
	r := &projectRig{
		ids: map[string]string{}, subnets: map[string]int{}, endpoints: map[string][]string{}, names: map[netip.Addr]string{}, hasNames: true,
	}
	r.rig = newRigWith(t, func(c *testConfig) {
		c.Cluster = clockOnly{}
		c.RequestedBy = func(_ string, _ netip.Prefix, a netip.Addr) string { return r.names[a] }
		c.NameOf = c.RequestedBy
		c.Chosen = func(subnet netip.Prefix, _ netip.Addr) (bool, bool, bool) {
			return subnet.Addr().As4()[1] < firstChosen, false, true
		}
	})
	return r
}

func (r *projectRig) nextID() string {
	r.created++
	return strings.Repeat(fmt.Sprintf("%04x", r.created), 16)
}

func (r *projectRig) up(network string, subnet int, options string) {
	r.t.Helper()
	r.upAs(r.nextID(), network, subnet, options)
}

func (r *projectRig) upAs(id, network string, subnet int, options string) {
	r.t.Helper()
	r.clock.pass(time.Second)
	r.ids[network], r.subnets[network] = id, subnet
	r.must("CreateNetwork", createNetwork(id, fmt.Sprintf("10.%d.0.0/24", subnet), options))
}

func (r *projectRig) down(networks ...string) {
	r.t.Helper()
	for _, network := range networks {
		r.stopAll(network)
	}
	for _, network := range networks {
		r.deleteNetwork(r.ids[network])
	}
	r.restart()
}

func (r *projectRig) stopAll(network string) {
	r.t.Helper()
	for _, endpoint := range r.endpoints[network] {
		r.must("Leave", ids(r.ids[network], endpoint))
		r.must("DeleteEndpoint", ids(r.ids[network], endpoint))
	}
	r.drain()
	delete(r.endpoints, network)
}

func (r *projectRig) endpointRequest(container, network string) (endpoint, body string) {
	endpoint = r.nextID()
	a := netip.AddrFrom4([4]byte{10, byte(r.subnets[network]), 0, byte(r.created)})
	if r.hasNames {
		r.names[a] = container
	}
	return endpoint, createEndpoint(r.ids[network], endpoint, a.String()+"/24", "")
}

func (r *projectRig) run(container string, networks ...string) {
	r.t.Helper()
	for _, network := range networks {
		endpoint, body := r.endpointRequest(container, network)
		r.must("CreateEndpoint", body)
		r.must("Join", joinAlone(r.ids[network], endpoint))
		r.kernel.moveIn(record.HostEnd(endpoint))
		r.endpoints[network] = append(r.endpoints[network], endpoint)
	}
}

func (r *projectRig) wantRefusal(container, network string, words ...string) {
	r.t.Helper()
	_, body := r.endpointRequest(container, network)
	r.refused("CreateEndpoint", body, words...)
}

func (r *projectRig) set(network, text string) {
	r.t.Helper()
	project, _, _ := strings.Cut(network, "_")
	err := r.d.DescribeNetwork(r.t.Context(), r.ids[network], NetworkDescription{Name: network, Project: project})
	if err := join(err, r.d.SetPolicy(r.t.Context(), r.ids[network], aPolicy(r.t, text))); err != nil {
		r.t.Fatal(err)
	}
}

func (r *projectRig) wantPolicy(network, want string) {
	r.t.Helper()
	n, _ := r.d.networkRecord(r.ids[network])
	if got, want := n.Options.Policy.String(), aPolicy(r.t, want).String(); got != want {
		r.t.Errorf("network %s has\n%swant\n%s", network, got, want)
	}
}

const (
	allOpen       = "policy=open"
	onlyPort80    = "policy=closed\nallow lan -> * tcp 80"
	onlyPort81    = "policy=closed\nallow lan -> * tcp 81"
	port80Options = `{"policy":"closed","allow":"lan -> * tcp 80"}`
	port81Options = `{"policy":"closed","allow":"lan -> * tcp 81"}`
)

// closedShop returns a rig in which the project shop has run under a policy, and is down.
func closedShop(t *testing.T, subnet int, options string) *projectRig {
	t.Helper()
	r := newProjectRig(t)
	r.up("shop", subnet, options)
	r.run("shop-web-1", "shop")
	r.restart()
	r.set("shop", onlyPort80)
	r.run("db", "shop")
	r.down("shop")
	return r
}

func TestPolicyReturnsWithContainerAndNotWithAutomaticSubnet(t *testing.T) {
	for _, first := range []string{"shop-web-1", "db", "shop-web-2", "shop-web-run-0123456789ab"} {
		r := closedShop(t, 5, "")
		r.up("blog", 5, "")
		r.run("blog-web-1", "blog")
		for range 2 {
			r.up("shop", 6, `{"mtu":"1400"}`)
			r.run(first, "shop")
			r.wantPolicy("shop", onlyPort80)
			r.wantPolicy("blog", allOpen)
			r.down("shop")
		}
	}
}

func TestPolicyIsNotRestoredOnFurtherNetworkOfContainer(t *testing.T) {
	r := closedShop(t, 5, "")
	r.up("shop", 5, "")
	r.run("db", "shop")
	r.up("further", 6, "")
	r.run("db", "further")
	r.wantPolicy("further", allOpen)
}

func TestPolicyReturnsToChosenSubnetWithoutNames(t *testing.T) {
	for subnet, want := range map[int]string{5: allOpen, firstChosen: onlyPort80} {
		r := newProjectRig(t)
		r.hasNames = false
		r.up("shop", subnet, "")
		r.set("shop", onlyPort80)
		for range 2 {
			r.down("shop")
			r.up("shop", subnet, "")
			r.wantPolicy("shop", want)
		}
	}
}

func TestPolicyChangedInOptionsWins(t *testing.T) {
	for _, subnet := range []int{5, firstChosen} {
		r := closedShop(t, subnet, "")
		for _, step := range []struct{ options, want string }{{port81Options, onlyPort81}, {"", allOpen}} {
			r.up("shop", subnet, step.options)
			r.run("shop-web-1", "shop")
			r.run("db", "shop")
			r.wantPolicy("shop", step.want)
			r.down("shop")
		}
	}
}

func TestPolicySetAfterRemovalEndsSavedPolicy(t *testing.T) {
	r := closedShop(t, 5, "")
	r.up("shop", 5, "")
	r.set("shop", allOpen)
	r.down("shop")
	r.up("shop", 5, "")
	r.run("db", "shop")
	r.wantPolicy("shop", allOpen)
}

func TestPolicyThatOnlyOpensIsNotRestored(t *testing.T) {
	r := closedShop(t, firstChosen, `{"policy":"closed"}`)
	r.up("shop", firstChosen, `{"policy":"closed"}`)
	r.run("db", "shop")
	r.wantPolicy("shop", "policy=closed")
}

func TestPolicyThatAlsoOpensRefusesOnlyItsContainers(t *testing.T) {
	r := closedShop(t, firstChosen, port81Options)
	r.up("shop", firstChosen, port81Options)
	r.run("blog-web-1", "shop")
	r.wantRefusal("db", "shop", "'allow lan -> * tcp 80' | weft policy set shop -`", "`weft policy forget shop`")
	r.wantPolicy("shop", onlyPort81)

	if err := r.d.ForgetPolicy(t.Context(), "shop"); err != nil {
		t.Fatal(err)
	}
	r.run("db", "shop")
	r.wantPolicy("shop", onlyPort81)
	r.wantLostPolicy()
	if err := r.d.ForgetPolicy(t.Context(), "shop"); err == nil || !strings.Contains(err.Error(), `"shop" has left a policy; write its full name`) {
		t.Errorf("forgetting a policy twice: got %v, want a refusal that asks for the full name", err)
	}
}

func TestPolicyThatEngineEgressWouldBypassRefusesOnlyItsContainers(t *testing.T) {
	for _, subnet := range []int{5, firstChosen} {
		r := closedShop(t, subnet, "")
		r.up("shop", subnet, `{"egress":"engine"}`)
		r.run("blog-web-1", "shop")
		r.wantRefusal("db", "shop", "would bypass it", "again with egress=driver", "`weft policy forget shop`")
		r.down("shop")
		r.up("shop", subnet, `{"egress":"driver"}`)
		r.run("db", "shop")
		r.wantPolicy("shop", onlyPort80)
	}
}

func TestUpdatedNetworkTakesOverSavedPolicy(t *testing.T) {
	for _, subnet := range []int{5, firstChosen} {
		r := newProjectRig(t)
		r.up("shop", subnet, "")
		r.run("db", "shop")
		r.set("shop", onlyPort80)
		x, err := r.d.ExportNetwork(t.Context(), handover.ExportRequest{Network: r.ids["shop"], Removing: true})
		if err != nil {
			t.Fatal(err)
		}
		r.down("shop")
		r.up("shop", subnet, port80Options)
		if err := r.d.ImportNetwork(t.Context(), handover.ImportRequest{Network: r.ids["shop"], State: x.State}); err != nil {
			t.Fatal(err)
		}
		r.run("db", "shop")

		r.up("further", 6, "")
		r.run("db", "further")
		r.wantPolicy("further", allOpen)

		r.down("shop")
		r.up("shop", subnet, "")
		r.run("db", "shop")
		r.wantPolicy("shop", onlyPort80)
	}
}

// twoTiers returns a rig in which web was on two networks, of which the second had a policy and db. Both are removed.
func twoTiers(t *testing.T, frontOptions string) *projectRig {
	t.Helper()
	r := newProjectRig(t)
	r.up("shop_front", 5, frontOptions)
	r.up("shop_back", 6, "")
	r.set("shop_back", onlyPort80)
	r.run("web", "shop_back", "shop_front")
	r.run("db", "shop_back")
	r.down("shop_front", "shop_back")
	return r
}

func TestPolicyReturnsToOneOfTwoNetworks(t *testing.T) {
	for _, c := range []struct{ name, frontOptions, backOptions, first string }{
		{name: "by its options", frontOptions: `{"mtu":"1400"}`},
		{name: "by a container that has no other", first: "db"},
		{name: "by the policy in its options", backOptions: port80Options},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := twoTiers(t, c.frontOptions)
			r.up("shop_back", 5, c.backOptions)
			r.up("shop_front", 6, c.frontOptions)
			if c.first != "" {
				r.run(c.first, "shop_back")
			}
			r.run("web", "shop_front", "shop_back")
			r.wantPolicy("shop_back", onlyPort80)
			r.wantPolicy("shop_front", allOpen)
		})
	}
}

func TestContainerOfTwoEqualNetworksIsRefusedUntilPolicyIsSet(t *testing.T) {
	r := twoTiers(t, "")
	r.up("shop_back", 5, "")
	r.up("shop_front", 6, "")
	r.run("proxy", "shop_front")
	r.wantRefusal("web", "shop_front", "cannot tell", "| weft policy set shop_back -`", "`weft policy forget shop_back`")
	r.set("shop_back", onlyPort80)
	r.run("web", "shop_front", "shop_back")
	r.wantPolicy("shop_front", allOpen)
}

func TestSharedProxyTakesNoPolicyToAnotherProject(t *testing.T) {
	r := newProjectRig(t)
	r.up("proxy", 5, "")
	r.up("shop", 6, "")
	r.run("traefik", "proxy", "shop")
	r.run("db", "shop")
	r.set("shop", onlyPort80)
	r.down("shop")
	r.up("blog", 6, "")
	r.run("traefik", "blog")
	r.wantPolicy("blog", allOpen)
}

func TestSwarmNetworkReturnsToNodeWithItsPolicy(t *testing.T) {
	r := newProjectRig(t)
	r.upAs(swm1, "shop", 5, port81Options)
	r.set("shop", onlyPort80)
	r.down("shop")
	r.upAs(swm1, "shop", 5, port81Options)
	r.wantPolicy("shop", onlyPort80)
}
