package ruleset

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/weftnet/weft/internal/datapath"
)

// Tables is the constant part of the tables: the sets, and the chains and rules of all features. The kernel gets only
// those that [Tables.Select] returns.
type Tables struct {
	Name   string            // the name that both tables have
	Tables []*nftables.Table // the inet table, and the bridge table if the kernel supports it
	Chains []*nftables.Chain // chain names are unique across both tables
	Rules  []Rule
	Sets   []Set
	BySet  map[Lookup]Set
	Spares map[Lookup]Set // the spare set of each set that has one
	// Version changes with every change to the fields above.
	Version string
}

// Rule is a rule and the name of its chain.
type Rule struct {
	Chain string
	Exprs []expr.Any
	needs Features // the rule is in the kernel only while all of these features are in use
	site  uintptr  // the source line that builds the rule; testdata/*.nft copies the comment at that line
}

// New builds the tables. They are the same in every process of this build, except for their name and what the kernel
// supports.
func New(name string, support Support) (*Tables, error) {
	t := &nftables.Table{Name: name, Family: nftables.TableFamilyINet}
	rs := &Tables{Name: name, Tables: []*nftables.Table{t}, BySet: map[Lookup]Set{}, Spares: map[Lookup]Set{}}
	rs.Chains = slices.Concat(chains(t), policyChains(t), routedRecordingChains(t))
	rs.addSets(t, setDefs())
	rs.Rules = slices.Concat(
		onlyWith(featureEncryption, encrypted(support.IPsec)),
		insideVPN(support.IPsec),
		onlyWith(featureRelay, relays(support.Writes)),
		gatewayDNS(support.Writes),
		loopbackGuard(), prerouting(),
		onlyWith(featureOverlay, fromMembers()),
		onlyWith(featureHostVPN, hostVPN()),
		onlyWith(featureEgressGateway, egressContainer()),
		onlyWith(featurePrivateOnly, privateOnly()),
		unrouted(),
		onlyWith(featurePortsOnly, portsOnly()),
		hostFirewall(support),
		onlyWith(featureBridge, establishedFirst(datapath.GroupOfTable(name))),
		forward(), toBridge(support), fromBridge(),
		onlyWith(featureLAN, hostAccess(support.IPsec)),
		onlyWith(featureGuard, guard()),
		postrouting(), noRedirects(),
		onlyWith(featureLAN, nameResponses()),
		onlyWith(featurePolicy, policies(support)),
		onlyWith(featurePolicy|featureSharedSubnets, sharedNetworkPolicy()),
		onlyWith(featureEgressAllow, egressAllow()),
		onlyWith(featureRecording, routedRecording()),
	)
	if !support.ForwardFIB {
		rs.Chains = append(rs.Chains, earlyReversePathChain(t))
		rs.Rules = append(rs.Rules, onlyWith(featureRouted, earlyReversePath())...)
	}
	if support.Sockets {
		rs.Rules = append(rs.Rules, remotePorts()...)
	}
	if support.Frames {
		t := &nftables.Table{Name: name, Family: nftables.TableFamilyBridge}
		rs.Tables = append(rs.Tables, t)
		rs.Chains = slices.Concat(rs.Chains, frameChains(t), policyFrameChains(t), frameRecordingChains(t), foreignPortChains(t))
		rs.addSets(t, slices.Concat(frameSets(), policyFrameSets(), frameRecordingSets(), foreignPortSets()))
		spoofing := antiSpoofing()
		if !support.Writes {
			spoofing = withTargetLookups(spoofing)
		}
		rs.Rules = slices.Concat(rs.Rules, onlyWith(featureBridge, spoofing), onlyWith(featurePolicy, policyFrames()),
			onlyWith(featureRecording, frameRecording()), onlyWith(featureForeignPorts, foreignPorts()))
	}
	rs.deriveNeeds()
	if err := rs.fingerprint(); err != nil {
		return nil, err
	}
	return rs, nil
}

func (rs *Tables) addSets(t *nftables.Table, defs []Set) {
	for _, d := range defs {
		d.Table, d.id = t, uint32(len(rs.Sets))+1
		rs.Sets = append(rs.Sets, d)
		switch {
		case d.Spare:
			rs.Spares[d.Lookup()] = d
		case !d.Counts && d.Constant == nil:
			rs.BySet[d.Lookup()] = d
		}
	}
}

// Chain returns the chain with a name.
func (rs *Tables) Chain(name string) *nftables.Chain {
	return rs.Chains[slices.IndexFunc(rs.Chains, func(c *nftables.Chain) bool { return c.Name == name })]
}

// fingerprint derives the version from all constant parts.
func (rs *Tables) fingerprint() error {
	var b bytes.Buffer
	for _, c := range rs.Chains {
		b.WriteString(c.Name)
		if c.Hooknum != nil {
			fmt.Fprint(&b, c.Type, *c.Hooknum, *c.Priority, *c.Policy)
		}
	}
	for _, d := range rs.Sets {
		fmt.Fprintf(&b, "%s %v %v", d.Name(), d.Key, d.data)
		for _, e := range d.Constant {
			b.Write(e.Key)
		}
	}
	for _, r := range rs.Rules {
		fmt.Fprint(&b, r.Chain, r.needs)
		for _, e := range r.Exprs {
			raw, err := expr.Marshal(byte(rs.Chain(r.Chain).Table.Family), e)
			if err != nil {
				return fmt.Errorf("rule in %s: %w", r.Chain, err)
			}
			b.Write(raw)
		}
	}
	h := fnv.New32a()
	_, _ = h.Write(b.Bytes()) // writing to a hash never fails
	rs.Version = fmt.Sprintf("%08x", h.Sum32())
	return nil
}

// Tag marks a rule as weft's and as of this version, with its number n. nft prints it as the rule's
// comment.
func (rs *Tables) Tag(n int) []byte {
	return userdata.AppendString(nil, userdata.TypeComment, fmt.Sprintf("weft %s %d", rs.Version, n))
}

var families = []bool{false, true} // the values of v6 for IPv4 and IPv6
