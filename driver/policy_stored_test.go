package driver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/storedpolicy"
	"github.com/weftnet/weft/driver/policy"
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

// setShop sets a policy as the command does for the network shop of the Compose project shop.
func (r *projectRig) setShop(text string) {
	r.t.Helper()
	r.setDescribed(NetworkDescription{Name: "shop", Project: "shop", OwnNames: []string{"redis"}}, text)
}

func (r *projectRig) setDescribed(description NetworkDescription, text string) {
	r.t.Helper()
	if err := r.d.SetPolicy(r.t.Context(), r.ids[description.Name], aPolicy(r.t, text), description); err != nil {
		r.t.Fatal(err)
	}
}

func (r *projectRig) succeeds(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// wantWaiting checks the names of the policies that wait.
func (r *projectRig) wantWaiting(want ...string) {
	r.t.Helper()
	var got []string
	for _, p := range r.d.statusFromMemory().RemovedPolicies {
		got = append(got, p.Name)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("the policies %q wait, want %q", got, want)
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
	namesShop     = `{"policy_name":"shop"}`
)

// closedShop returns a rig in which the project shop runs under a policy of `weft policy set` that its options lack.
func closedShop(t *testing.T, hasNames bool, subnet int, options string) *projectRig {
	t.Helper()
	r := newProjectRig(t)
	r.hasNames = hasNames
	r.up("shop", subnet, options)
	r.run("shop-web-1", "shop")
	r.restart()
	r.setShop(onlyPort80)
	return r
}

// namedShop returns a rig in which the project shop runs under the named policy onlyPort80.
func namedShop(t *testing.T) *projectRig {
	t.Helper()
	r := newProjectRig(t)
	r.succeeds(r.d.stored.Put(t.Context(), "shop", aPolicy(t, onlyPort81), false))
	r.up("shop", 5, namesShop)
	r.wantPolicy("shop", onlyPort81)
	r.run("shop-web-1", "shop")
	r.setShop(onlyPort80)
	return r
}

func (r *projectRig) wantStop(container, network string) {
	r.t.Helper()
	r.wantRefusal(container, network, "`policy_name: shop`", "`weft policy forget shop`")
}

// waysToGo has the ways in which a network leaves Docker.
var waysToGo = map[string]func(r *projectRig){
	"with DeleteNetwork": func(r *projectRig) { r.down("shop") },
	"while the plugin is stopped": func(r *projectRig) {
		r.stopAll("shop")
		r.restart()
	},
	"by a call that is cut short": func(r *projectRig) {
		r.stopAll("shop")
		ctx, cancel := context.WithCancel(r.t.Context())
		cancel()
		_, _ = r.d.handleDeleteNetwork(ctx, wire.DeleteNetworkRequest{NetworkID: r.ids["shop"]})
	},
}

func TestNamedPolicyOutlivesItsNetwork(t *testing.T) {
	for name, remove := range waysToGo {
		t.Run(name, func(t *testing.T) {
			r := namedShop(t)
			old := r.ids["shop"]
			remove(r)
			r.clock.pass(10 * storedpolicy.WaitTime)
			r.up("shop", 6, namesShop)
			r.wantPolicy("shop", onlyPort80)
			r.wantWaiting()

			r.setShop(onlyPort81)
			r.deleteNetwork(old) // A late call takes nothing from the successor.
			r.refused("CreateNetwork", createNetwork(r.nextID(), "10.7.0.0/24", namesShop), "has the policy shop already")
			r.down("shop")
			r.up("shop", 5, namesShop)
			r.wantPolicy("shop", onlyPort81)
		})
	}
}

func TestNetworkIsRefusedWithoutItsNamedPolicy(t *testing.T) {
	r := namedShop(t)
	r.restart()
	for options, want := range map[string]string{
		`{"policy_name":"blog"}`:                 "`weft policy set --create blog FILE`",
		`{"policy_name":"shop"}`:                 "has the policy shop already",
		`{"policy_name":"blog","policy":"open"}`: "option policy: conflicts with policy_name",
		`{"policy_name":"_default"}`:             "is not the name of a policy",
		`{"policy_name":"swarm/x"}`:              "is not the name of a policy",
	} {
		r.refused("CreateNetwork", createNetwork(r.nextID(), "10.7.0.0/24", options), want)
	}
	r.refused("CreateNetwork", createNetwork(swm1, "10.7.0.0/24", namesShop), "not for a swarm's network")
	if err := r.d.stored.Forget(t.Context(), "shop"); err == nil {
		t.Error("the policy of a running network is forgotten")
	}
	if err := r.d.stored.Release(t.Context(), r.ids["shop"], policy.Policy{}); err == nil {
		t.Error("a network with policy_name returns to its options")
	}
	r.wantPolicy("shop", onlyPort80)
}

// The size is one at which a comparison of two policies took seconds.
func TestLargeNamedPolicyReturns(t *testing.T) {
	text := "policy=closed\n"
	for i := range 129 {
		text += fmt.Sprintf("allow g%d -> g%d tcp %d\n", i%43, (i+1+i/43)%43, 1000+i)
	}
	r := namedShop(t)
	r.setShop(text)
	r.down("shop")
	r.up("shop", 5, namesShop)
	r.wantPolicy("shop", text)
}

func TestPolicyWithoutNameStopsItsProjectHoweverTheNetworkGoes(t *testing.T) {
	const unrelatedRule = `{"deny":"* -> * udp 9"}`
	for name, remove := range waysToGo {
		for _, hasNames := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/names=", hasNames), func(t *testing.T) {
				r := closedShop(t, hasNames, 5, "")
				remove(r)
				r.up("shop", 6, unrelatedRule)
				r.restart()
				r.wantWaiting("shop")
				for _, container := range []string{"shop-web-1", "shop-new-run-0123456789ab", "redis"} {
					r.wantStop(container, "shop")
				}

				r.down("shop")
				r.up("shop", 6, namesShop)
				r.run("shop-web-1", "shop")
				r.wantPolicy("shop", onlyPort80)
				r.wantWaiting()
			})
		}
	}
}

func TestWaitingPolicyReachesNoOtherNetwork(t *testing.T) {
	r := closedShop(t, true, firstChosen, "")
	r.up("older", 4, "")
	r.down("shop")
	r.run("shop-web-1", "older")
	r.up("blog", firstChosen, "")
	r.run("blog-web-1", "blog")
	r.run("shopping-web-1", "blog")
	r.wantStop("redis", "blog")
	r.wantPolicy("blog", allOpen)

	r.succeeds(r.d.stored.Forget(t.Context(), "shop"))
	r.run("redis", "blog")
	r.wantPolicy("blog", allOpen)
	r.wantWaiting()
}

func TestWithoutNamesWaitingPolicyStopsOnlySameOptionsOrSubnet(t *testing.T) {
	const otherOptions = `{"mtu":"1400"}`
	r := closedShop(t, false, firstChosen, "")
	r.down("shop")
	r.up("blog", 6, otherOptions)
	r.run("", "blog")
	r.up("wiki", firstChosen+1, "")
	r.run("", "wiki")
	r.up("shop", firstChosen, otherOptions)
	r.wantStop("", "shop")
}

func TestWaitEnds(t *testing.T) {
	for name, end := range map[string]func(*projectRig){
		"after 30 days": func(r *projectRig) {
			r.clock.pass(storedpolicy.WaitTime - time.Hour)
			r.wantStop("shop-web-1", "shop")
			r.clock.pass(time.Hour)
		},
		"by another policy": func(r *projectRig) { r.setShop(onlyPort81) },
	} {
		t.Run(name, func(t *testing.T) {
			r := closedShop(t, true, 5, "")
			r.down("shop")
			r.up("shop", 5, "")
			end(r)
			r.run("shop-web-1", "shop")
			r.wantWaiting()
		})
	}
}

func TestNetworkWithSameRulesRunsAndEndsNoWait(t *testing.T) {
	for _, hasNames := range []bool{true, false} {
		r := closedShop(t, hasNames, 5, "")
		r.down("shop")
		r.up("shop_front", 6, port80Options)
		r.run("shop-web-1", "shop_front")
		r.up("shop", 5, "")
		r.wantStop("shop-web-1", "shop")
	}
}

func TestPolicyOfLongIdleNetworkWaitsAfterItsRemoval(t *testing.T) {
	r := closedShop(t, true, 5, "")
	r.stopAll("shop")
	r.restart()
	r.up("blog", 6, "")
	r.clock.pass(2 * storedpolicy.WaitTime)
	r.run("shop-web-1", "shop")
	r.down("shop")
	r.up("shop", 5, "")
	r.wantStop("shop-web-1", "shop")
}

func TestForgottenPolicyOfMissedRemovalStaysForgotten(t *testing.T) {
	r := closedShop(t, true, 5, "")
	waysToGo["while the plugin is stopped"](r)
	r.succeeds(r.d.stored.Forget(t.Context(), "shop"))
	r.restart()
	r.succeeds(r.d.stored.Recover(t.Context()))
	r.up("shop", 6, "")
	r.run("shop-web-1", "shop")
	r.wantWaiting()
}

func TestOpenAndHandMadePoliciesStopNobody(t *testing.T) {
	r := closedShop(t, true, 5, port81Options)
	r.setShop(allOpen)
	r.up("lab", firstChosen, "")
	r.setDescribed(NetworkDescription{Name: "lab"}, onlyPort80)
	r.down("shop", "lab")
	r.up("shop", 5, port81Options)
	r.run("shop-web-1", "shop")
	r.wantPolicy("shop", onlyPort81)
	r.up("lab", firstChosen, "")
	r.run("", "lab")
	r.wantWaiting("lab")
}

func TestFurtherNetworkOfExistingProjectIsNotStopped(t *testing.T) {
	r := closedShop(t, true, 5, "")
	r.restart()
	r.up("shop_cache", 6, "")
	r.stopAll("shop")
	r.restart()
	r.run("shop-web-1", "shop_cache", "shop")

	t.Log("after a restart, an idle network may be gone, until a container joins it")
	r.stopAll("shop")
	r.restart()
	r.up("shop_mail", 7, "")
	r.must("CreateEndpoint", createEndpoint(r.ids["shop"], strings.Repeat("a", 46)+record.TrialSuffix, "10.5.0.99/24", ""))
	r.wantStop("shop-web-1", "shop_mail")
	r.run("shop-web-1", "shop", "shop_mail")
	r.wantWaiting()
}

func TestReleasedNetworkHasItsOptionsAndLeavesNoPolicy(t *testing.T) {
	r := closedShop(t, true, 5, port81Options)
	r.succeeds(r.d.stored.Release(t.Context(), r.ids["shop"], aPolicy(t, onlyPort81)))
	r.restart()
	r.wantPolicy("shop", onlyPort81)
	if n := r.d.statusFromMemory().Networks[0]; n.PolicyByCommand || n.PolicyOverridesCompose {
		t.Errorf("the status still has the command's policy: %+v", n)
	}
	r.down("shop")
	r.up("shop", 5, "")
	r.run("shop-web-1", "shop")
	if list := r.d.stored.List(); len(list) > 0 {
		t.Errorf("stored policies: %+v", list)
	}
}

func TestKeptPolicyIsFoundByNameAndOutranksNoOther(t *testing.T) {
	for options, want := range map[string]string{"": allOpen, port80Options: onlyPort80} {
		r := newProjectRig(t)
		r.up("shop", 5, options)
		r.succeeds(r.d.stored.Keep(t.Context(), r.ids["shop"], NetworkDescription{Name: "shop", Project: "shop"}))
		r.down("shop")
		r.up("shop", 5, namesShop)
		r.wantPolicy("shop", want)
		if n, _ := r.d.networkRecord(r.ids["shop"]); n.PolicySet != record.ProvisionalPolicy {
			t.Errorf("the policy has the timestamp %d, and is not provisional", n.PolicySet)
		}
	}
}

func TestPolicyOfNamesakeReplacesNoNamedPolicy(t *testing.T) {
	r := namedShop(t)
	named := r.ids["shop"]
	r.up("shop", 6, "")
	namesake := r.ids["shop"]
	r.setShop(allOpen)
	r.ids["shop"] = named
	r.down("shop")
	r.ids["shop"] = namesake
	r.setShop(allOpen)
	r.up("shop", 5, namesShop)
	r.wantPolicy("shop", onlyPort80)
}

func TestUpdatedNetworkTakesOverStoredPolicy(t *testing.T) {
	for _, options := range []string{port80Options, namesShop} {
		r := closedShop(t, true, 5, "")
		x, err := r.d.ExportNetwork(t.Context(), handover.ExportRequest{Network: r.ids["shop"], Removing: true})
		r.succeeds(err)
		r.down("shop")
		r.up("shop", 5, options)
		r.succeeds(r.d.ImportNetwork(t.Context(), handover.ImportRequest{Network: r.ids["shop"], State: x.State}))
		if list := r.d.stored.List(); len(list) != 1 || list[0].Name != "shop" || !list[0].InUse || list[0].Network != r.ids["shop"] {
			t.Errorf("with %s, the stored policies are %+v", options, list)
		}
		r.wantPolicy("shop", onlyPort80)
	}
}

func TestSwarmNetworkReturnsToNodeWithItsPolicy(t *testing.T) {
	r := newProjectRig(t)
	r.upAs(swm1, "shop", 5, port81Options)
	r.setShop(onlyPort80)
	r.down("shop")
	r.clock.pass(10 * storedpolicy.WaitTime)
	r.wantWaiting()
	r.upAs(swm1, "shop", 5, port81Options)
	r.wantPolicy("shop", onlyPort80)
}

func TestUpdateThatRemovesPolicyNameStopsNobodyLater(t *testing.T) {
	r := namedShop(t)
	x, err := r.d.ExportNetwork(t.Context(), handover.ExportRequest{Network: r.ids["shop"], Removing: true})
	r.succeeds(err)
	r.down("shop")
	r.up("shop", 5, "")
	r.succeeds(r.d.ImportNetwork(t.Context(), handover.ImportRequest{Network: r.ids["shop"], State: x.State}))
	r.wantPolicy("shop", onlyPort80)
	r.down("shop")
	r.up("blog", 6, "")
	r.run("", "blog")
}
