package rulediff

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

// UnreachedDrop is a rule in DOCKER-USER whose packets are all accepted before they get there.
type UnreachedDrop struct {
	Rule    string
	Earlier string // the rule of FORWARD that accepts them, or leads to one that does
	// Command adds the rule to the table mangle, which precedes all of FORWARD. It is empty if the rule has exceptions.
	Command string
}

// UnreachedDrops returns the rules of DOCKER-USER that drop nothing, because another program's rules come first.
func (f *Firewall) UnreachedDrops() (list []UnreachedDrop) {
	for _, fam := range []family{ipv4, ipv6} {
		t := f.dockersTable(fam, "filter")
		if t == nil || t.chain(userChain) == nil || !acceptsBeforeUserChain(t) {
			continue
		}
		rs := f.newRuleset(fam, "")
		hasExceptions := false
		for _, r := range t.chain(userChain).rules {
			hasExceptions = hasExceptions || r.verdict == back || mayAccept([]*rule{r})
			if r.verdict != drop {
				continue
			}
			earlier := f.overtakingRule(rs, fam, r)
			if earlier == nil {
				continue
			}
			unreached := UnreachedDrop{Rule: r.text, Earlier: earlier.text}
			if !hasExceptions {
				unreached.Command = copyToMangle(r)
			}
			list = append(list, unreached)
		}
	}
	return list
}

// acceptsBeforeUserChain reports whether FORWARD has a rule above the jump to DOCKER-USER that may accept.
func acceptsBeforeUserChain(t *table) bool {
	rules := t.ensureChain("FORWARD").rules
	end := slices.IndexFunc(rules, func(r *rule) bool { return r.jumpTo != nil && r.jumpTo.name == userChain })
	return slices.ContainsFunc(rules[:max(end, 0)], func(r *rule) bool { return r.verdict == accept || r.jumpTo != nil })
}

// overtakingRule returns the rule of FORWARD by which all packets for a rule of DOCKER-USER pass it by, or nil.
func (f *Firewall) overtakingRule(rs *ruleset, fam family, r *rule) (earlier *rule) {
	for _, p := range f.packetsFor(fam, r) {
		w := walk{ruleset: rs, addressOn: func(string) netip.Addr { return netip.Addr{} }}
		passes := w.pass(&p, forward)
		inFilter := slices.DeleteFunc(w.visits, func(v visit) bool { return v.base.table != r.chain.table || v.rule == nil })
		entersUserChain := func(v visit) bool { return v.rule.jumpTo == r.chain }
		if slices.ContainsFunc(inFilter, entersUserChain) {
			return nil
		}
		if passes && len(inFilter) > 0 {
			accepting := inFilter[len(inFilter)-1]
			earlier = slices.Concat(accepting.jumps, []*rule{accepting.rule})[0]
		}
	}
	return earlier
}

// packetsFor returns new connections that a rule matches, between all interfaces that it leaves open.
func (f *Firewall) packetsFor(fam family, r *rule) (list []packet) {
	links := f.linksOf(fam)
	template := packet{protocol: "tcp"}
	names := []string{"uplink", "wfb"}
	addrs := []netip.Addr{distantPeers[fam]}
	ports := map[field]uint16{srcPort: clientPort}
	for _, c := range r.conditions {
		switch {
		case c.field.isLink() && len(c.words) > 0:
			names = append(names, strings.TrimSuffix(c.words[0], "*"))
		case c.field.isAddress():
			addrs = append(addrs, c.someAddresses()...)
		case c.negated:
		case c.field == opaque:
			template.assumed = template.assumed.toggled(c.key)
		case c.field == protocol:
			template.protocol = c.words[0]
		case c.field.isPort():
			ports[c.field] = uint16(c.numbers[0].last)
		}
	}
	for _, l := range links {
		if !f.isForContainers(l.Name) {
			names = append(names, l.Name)
		}
	}
	for _, src := range addrs {
		for _, dst := range addrs {
			template.client = netip.AddrPortFrom(src, ports[srcPort])
			template.target = netip.AddrPortFrom(dst, cmp.Or(ports[dstPort], ports[origDstPort], serverPort))
			for _, in := range arrivalLinks(r, links, src, names) {
				for _, out := range names {
					p := template
					p.begin(firstRequest, in)
					p.out = out
					if r.matches(&p) {
						list = append(list, p)
					}
				}
			}
		}
	}
	return list
}

// arrivalLinks returns the interfaces from which a source can come. A rule for a subnet in which the host has an address
// of a VPN means that VPN's clients.
func arrivalLinks(r *rule, links []hostrules.Link, src netip.Addr, all []string) (names []string) {
	for _, c := range r.conditions {
		if c.field != srcAddr || c.negated || !c.hasAddress(src) {
			continue
		}
		for _, l := range links {
			if c.hasAddress(l.Addrs[0].Addr()) {
				names = append(names, l.Name)
			}
		}
	}
	if len(names) == 0 {
		return all
	}
	return names
}
