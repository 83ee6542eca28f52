package nft

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

var (
	plainBridge = []datapath.Element{{Set: datapath.SetBridges, Link: "wfa"}, {Set: datapath.SetPass, Link: "wfa", Out: "wfa"}}
	policedA    = datapath.Element{Set: datapath.SetPoliced, Link: "wfa"}
	policedB    = datapath.Element{Set: datapath.SetPoliced, Link: "wfb"}
)

// listRules returns the chains and rules in the kernel, sorted, without the elements of sets.
func listRules(ns *netnstest.NS) []string {
	return sortedLines(ns.Exec("nft", "--stateless", "--terse", "list", "ruleset"))
}

func hasChain(ns *netnstest.NS, name string) bool {
	return strings.Contains(ns.Exec("nft", "list", "chains"), "chain "+name+" {")
}

func TestFeatureRulesComeWithFirstElementAndGoWithLast(t *testing.T) {
	f, ns := newFirewall(t)
	mustAdd(t, f, plainBridge...)
	plain := listRules(ns)
	if hasChain(ns, "policies") {
		t.Fatal("a plain bridge has the rules of policies")
	}

	before := f.Generation(t.Context())
	if changed := mustAdd(t, f, policedA); !slices.Equal(changed, []string{policedA.String()}) {
		t.Errorf("changed %q", changed)
	}
	if transactions := f.Generation(t.Context()) - before; transactions != 1 || !hasChain(ns, "policies") {
		t.Errorf("%d transactions added the rules of policies: %t; want one that does", transactions, hasChain(ns, "policies"))
	}

	ns.Exec("nft", "add element bridge weft asked_udp4 { 10.1.0.2 . 10.1.0.3 . 5000 . 53 timeout 2h }")
	mustAdd(t, f, policedB)
	mustRemove(t, f, []datapath.Element{policedA})
	if !hasChain(ns, "policies") {
		t.Error("the rules of policies are gone although a network has one")
	}
	if flows := ns.Exec("nft", "list", "set", "bridge", "weft", "asked_udp4"); !strings.Contains(flows, "10.1.0.2") {
		t.Errorf("the recorded flow is lost: %s", flows)
	}
	mustRemove(t, f, []datapath.Element{policedB})
	if d := cmp.Diff(plain, listRules(ns)); d != "" {
		t.Errorf("the rules and sets are not those of a plain bridge again:\n%s", d)
	}
	wantOwned(t, f, plainBridge)
}

// After any sequence of changes, the next process finds the tables intact.
func TestRulesDependOnlyOnCurrentElements(t *testing.T) {
	netnstest.Enter(t)
	f := openFirewall(t)
	bySet := map[datapath.Set][]datapath.Element{}
	var sets []datapath.Set
	for _, e := range sample() {
		if bySet[e.Set] == nil {
			sets = append(sets, e.Set)
		}
		bySet[e.Set] = append(bySet[e.Set], e)
	}
	random := rand.New(rand.NewPCG(1, 2))
	mustAdd(t, f, plainBridge...)
	for range tiertest.Size(t, 60, 10) {
		var add, remove []datapath.Element
		for _, set := range sets {
			if random.IntN(5) == 0 {
				add = append(add, bySet[set]...)
			} else {
				remove = append(remove, bySet[set]...)
			}
		}
		if err := f.Exchange(t.Context(), add, remove); err != nil {
			t.Fatal(err)
		}
		next := openFirewall(t)
		if !next.intact || next.installed != f.installed || f.rebuilt {
			t.Fatalf("features %s: the next process finds %s, intact: %t; tables rebuilt: %t", f.installed, next.installed, next.intact, f.rebuilt)
		}
		next.Close()
	}
}

func TestDeletedLastElementOfFeatureIsRepairedWithoutRebuild(t *testing.T) {
	f, ns := newFirewall(t)
	mustAdd(t, f, append([]datapath.Element{policedA}, plainBridge...)...)
	ns.Exec("nft", "flush set inet weft policed")
	wantOwned(t, f, plainBridge)
	if changed := mustAdd(t, f, policedA); !slices.Equal(changed, []string{policedA.String()}) {
		t.Errorf("changed %q", changed)
	}
}

// An element without its rules has no effect, so it must not count as present.
func TestElementWithoutItsRulesCountsAsDamage(t *testing.T) {
	f, ns := newFirewall(t)
	mustAdd(t, f, plainBridge...)
	ns.Exec("nft", `add set inet weft policed { type ifname; elements = { "wfa" }; }`)
	wantOwned(t, f, nil)
	mustAdd(t, f, policedA)
	if !hasChain(ns, "policies") {
		t.Error("the policy has no rules")
	}
}

func TestEncryptingLinkKeepsItsRulesWithoutEncryptedNetwork(t *testing.T) {
	f, ns := newFirewall(t)
	network := datapath.Element{Set: datapath.SetEncrypted, Port: 4794}
	mustAdd(t, f, network)
	if err := f.SetEncrypting(t.Context(), "wfw0", true); err != nil {
		t.Fatal(err)
	}
	mustRemove(t, f, []datapath.Element{network})
	wantOwned(t, f, nil)
	if !hasChain(ns, "input") {
		t.Error("the WireGuard device is open to the host")
	}
	if err := f.SetEncrypting(t.Context(), "wfw0", false); err != nil {
		t.Fatal(err)
	}
	if hasChain(ns, "input") {
		t.Error("the rules stay without the device")
	}
}

func TestOwnChangeOfFeaturesIsNotReportedAsDamage(t *testing.T) {
	f, ns := newFirewall(t)
	mustAdd(t, f, append([]datapath.Element{policedA}, plainBridge...)...)
	events, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: f.Namespace()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = events.Close() }()
	if err := errors.Join(events.SetReadBuffer(damageBuffer), events.JoinGroup(nftGroup)); err != nil {
		t.Fatal(err)
	}
	// count reads the notifications of one transaction, of which the last announces the new generation.
	count := func() (deletions, own int) {
		for {
			msgs, err := events.Receive()
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range msgs {
				if m.Header.Type&0xff == unix.NFT_MSG_NEWGEN {
					return deletions, own
				}
				if deletesRules(m, f.rs.Name) {
					deletions++
				}
				if f.changesFeatures(m) {
					own++
				}
			}
		}
	}
	mustRemove(t, f, []datapath.Element{policedA})
	if deletions, own := count(); deletions == 0 || own != deletions {
		t.Errorf("%d of %d deletions by the firewall count as its own", own, deletions)
	}
	ns.Exec("nft", "flush chain inet weft forward")
	if deletions, own := count(); deletions == 0 || own != 0 {
		t.Errorf("%d of %d deletions by another program count as the firewall's own", own, deletions)
	}
}
