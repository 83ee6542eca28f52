package rulediff

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/iptrule"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// These are the priorities of netfilter at which iptables translates addresses.
const (
	dstNATPriority = -100
	srcNATPriority = 100
)

var tablePriorities = map[string]int{"raw": -300, "mangle": -150, "filter": 0, "security": 50}

// iptablesFields has the flags whose argument is a value of a field, or several with commas.
var iptablesFields = map[string]field{
	"-s": srcAddr, "-d": dstAddr, "--src-range": srcAddr, "--dst-range": dstAddr, "--ctorigsrc": origSrcAddr, "--ctorigdst": origDstAddr,
	"--sport": srcPort, "--sports": srcPort, "--dport": dstPort, "--dports": dstPort, "--ctorigdstport": origDstPort,
	"-i": inLink, "-o": outLink, "-p": protocol, "--ctproto": protocol,
	"--state": connState, "--ctstate": connState, "--ctdir": direction, "--src-type": srcType, "--dst-type": dstType,
}

var markModules = map[string]field{"mark": packetMark, "connmark": connMark}

var iptablesVerdicts = map[string]verdict{
	"ACCEPT": accept, "DROP": drop, "REJECT": drop, "TARPIT": drop, "RETURN": back, "NOTRACK": notrack,
	"DNAT": dnat, "SNAT": snat, "MASQUERADE": masquerade, "REDIRECT": redirect, "TPROXY": redirect,
}

// passiveTargets change neither a packet's way nor its addresses.
var passiveTargets = []string{
	"", "AUDIT", "CHECKSUM", "CLASSIFY", "CONNSECMARK", "CT", "DSCP", "ECN", "HL", "IDLETIMER", "LED", "LOG", "NFLOG", "RATEEST",
	"SECMARK", "SET", "TCPMSS", "TCPOPTSTRIP", "TEE", "TOS", "TRACE", "TTL", "ULOG",
}

// weftsRule matches the rules that any instance puts into FORWARD.
var weftsRule = lazyregexp.New(`^-A FORWARD .*--comment "?weft([_.]\S*)?"? -j ACCEPT$`)

// parseIptables parses the output of iptables-save.
func (f *Firewall) parseIptables(listing hostrules.IptablesListing) (tables []*table) {
	var t *table
	numbers := map[*chain]int{}
	written := hostrules.Copies{}
	for line := range strings.SplitSeq(listing.Text, "\n") {
		words := strings.Fields(line)
		switch {
		case strings.HasPrefix(line, "*"):
			t = f.newIptablesTable(listing, line[1:])
			tables = append(tables, t)
		case t == nil || len(words) < 2:
		case strings.HasPrefix(line, ":"):
			t.declareChain(words[0][1:], words[1])
		case words[0] == "-A":
			r := f.iptablesRule(t, line)
			if r.owner == docker && written.IsCopy(t.name, line) {
				r.owner = administrator
			}
			numbers[r.chain]++
			r.number = numbers[r.chain]
			r.chain.rules = append(r.chain.rules, r)
		}
	}
	for _, t := range tables {
		if listing.Legacy && t.chain("DOCKER") == nil { // Its age is not known, so it may precede Docker's table.
			t.created = len(f.created) + 1
		}
	}
	return tables
}

func (f *Firewall) newIptablesTable(listing hostrules.IptablesListing, name string) *table {
	t := &table{program: listing.Program, family: ipv4, name: name}
	if strings.HasPrefix(listing.Program, "ip6") {
		t.family = ipv6
	}
	t.legacy = listing.Legacy
	if !listing.Legacy {
		t.created = f.created[string(t.family)+" "+name]
	}
	return t
}

// command returns the program with the flag that selects a table of iptables.
func (t *table) command() string {
	return strings.TrimSuffix(t.program+" -t "+t.name, " -t filter")
}

// declareChain adds a chain of iptables. Only a built-in one has another policy than "-".
func (t *table) declareChain(name, policy string) {
	c := t.ensureChain(name)
	if policy == "-" {
		return
	}
	c.hook = strings.ToLower(name)
	c.nat = t.name == "nat"
	c.priority = tablePriorities[t.name]
	if c.nat {
		c.priority = natPriority(c.hook)
	}
	if policy == "DROP" {
		c.policy = &rule{chain: c, text: t.command() + " -P " + name + " DROP", verdict: drop}
	}
}

func natPriority(hook string) int {
	if hook == prerouting || hook == localOut {
		return dstNATPriority
	}
	return srcNATPriority
}

// iptablesRule parses a line that begins with -A. It does not add the rule to its chain.
func (f *Firewall) iptablesRule(t *table, line string) *rule {
	options := iptrule.Parse(line)
	r := &rule{chain: t.ensureChain(options.Value("-A")), text: t.command() + " " + line, line: line}
	end := slices.IndexFunc(options, func(o iptrule.Option) bool { return o.Flag == "-j" || o.Flag == "-g" })
	if end < 0 {
		end = len(options)
	}
	r.conditions = f.iptablesConditions(t.family, options[1:end])
	r.setTarget(options[end:])
	switch {
	case weftsRule().MatchString(line):
		r.owner = weft
	case r.verdict != snat && f.dockers.Owns(t.name, line): // Administrators write SNAT exactly as Docker does for host_ipv4.
		r.owner = docker
	}
	return r
}

// iptablesConditions parses the matches of a rule. The unknown options of one module become one opaque condition.
func (f *Firewall) iptablesConditions(fam family, options iptrule.Rule) (list []condition) {
	module := ""
	var unknownOptions []string
	endModule := func() {
		if len(unknownOptions) > 0 {
			list = append(list, opaqueMatch("-m "+module+" "+strings.Join(unknownOptions, " ")))
		}
		unknownOptions = nil
	}
	for _, o := range options {
		if o.Flag == "-m" {
			endModule()
			module = o.Value()
			continue
		}
		if c, known := f.iptablesCondition(fam, module, o); known {
			list = append(list, c)
			continue
		}
		if o.Negated {
			unknownOptions = append(unknownOptions, "!")
		}
		unknownOptions = slices.Concat(unknownOptions, []string{o.Flag}, o.Values)
	}
	endModule()
	return list
}

// opaqueMatch returns the condition for a match that depends on more than a sample has.
func opaqueMatch(text string) condition {
	if text == "-m policy --dir out --pol ipsec" { // IPsec needs this exemption from NAT, so a remedy must be able to write it.
		return condition{key: "rt ipsec exists", nft: "rt ipsec exists"}
	}
	positive := strings.Replace(text, " ! ", " ", 1)
	return condition{key: positive, negated: positive != text}
}

func (f *Firewall) iptablesCondition(fam family, module string, o iptrule.Option) (c condition, known bool) {
	switch o.Flag {
	case "--mark":
		return markCondition(markModules[module], o.Negated, o.Value())
	case "--physdev-is-bridged": // Such rules are for the bridges of guests, so the condition has no value that holds.
		return condition{field: inLink, negated: o.Negated}, true
	case "--match-set":
		return f.ipsetCondition(o)
	}
	name, known := iptablesFields[o.Flag]
	if !known {
		return c, false
	}
	value := o.Value()
	if start, wildcard := strings.CutSuffix(value, "+"); wildcard {
		value = start + "*"
	}
	values := strings.Split(value, ",")
	c, known = newCondition(name, o.Negated, values)
	c.nft = translateCondition(fam, c, values)
	return c, known
}

// markCondition parses VALUE or VALUE/MASK.
func markCondition(name field, negated bool, text string) (c condition, ok bool) {
	value, mask, ok := parseMaskedValue(text)
	c = condition{field: name, negated: negated, numbers: []numberRange{{value, value}}, mask: mask}
	c.nft = fmt.Sprintf("%s & %#x %s %#x", name, mask, operator(negated), value)
	return c, ok && name.isMark()
}

func parseMaskedValue(text string) (value, mask uint32, ok bool) {
	valueText, maskText, _ := strings.Cut(text, "/")
	value, valueOK := parseNumber(valueText)
	mask, maskOK := parseNumber(cmp.Or(maskText, "0xffffffff"))
	return value, mask, valueOK && maskOK
}

func operator(negated bool) string {
	if negated {
		return "!="
	}
	return "=="
}

// translateCondition writes a match of iptables in the words of nft, or returns "".
func translateCondition(fam family, c condition, values []string) string {
	expression := string(c.field)
	text := strings.Join(values, ", ")
	switch {
	case c.field == srcAddr, c.field == dstAddr:
		expression = string(fam) + " " + expression
	case c.field.isAddress():
		expression = strings.Replace(expression, "original", "original "+string(fam), 1)
	case c.field.isPort():
		text = strings.ReplaceAll(text, ":", "-")
	case c.field.isLink():
		text = `"` + text + `"`
	case slices.Contains(c.words, "dnat"), slices.Contains(c.words, "snat"): // nft has these in another field.
		return ""
	default:
		text = strings.ToLower(text)
	}
	if len(values) > 1 {
		text = "{ " + text + " }"
	}
	if c.negated {
		text = "!= " + text
	}
	return expression + " " + text
}

// ipsetCondition knows the sets of addresses.
func (f *Firewall) ipsetCondition(o iptrule.Option) (c condition, known bool) {
	if len(o.Values) != 2 || f.ipsets[o.Value()] == nil {
		return c, false
	}
	name, known := map[string]field{"src": srcAddr, "dst": dstAddr}[o.Values[1]]
	return condition{field: name, negated: o.Negated, set: f.ipsets[o.Value()]}, known
}

// parseIPSets returns the sets of addresses in the output of ipset save.
func parseIPSets(text string) map[string]*addressSet {
	sets := map[string]*addressSet{}
	var exceptions [][]string
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		switch {
		case len(words) < 3:
		case words[0] == "create" && slices.Contains([]string{"hash:ip", "hash:net", "bitmap:ip"}, words[2]):
			sets[words[1]] = &addressSet{name: "ipset " + words[1]}
		case words[0] != "add" || sets[words[1]] == nil:
		case slices.Contains(words, "nomatch"):
			exceptions = append(exceptions, words)
		default:
			sets[words[1]].members.AddPrefix(hostrules.ParsePrefix(words[2]))
		}
	}
	for _, words := range exceptions {
		sets[words[1]].members.RemovePrefix(hostrules.ParsePrefix(words[2]))
	}
	return sets
}

// setTarget reads -j or -g with its options.
func (r *rule) setTarget(options iptrule.Rule) {
	target := options.Target()
	r.verdict = iptablesVerdicts[target]
	r.jumpTo = r.chain.table.chain(target)
	switch {
	case r.verdict == dnat:
		r.to = parseNATTarget(options.Value("--to-destination"))
		r.statement = "dnat to " + options.Value("--to-destination")
	case r.verdict == snat:
		r.to = parseNATTarget(options.Value("--to-source"))
		r.statement = "snat to " + options.Value("--to-source")
	case r.verdict == masquerade:
		r.statement = "masquerade"
	case target == "REDIRECT":
		r.statement = strings.TrimSuffix("redirect to :"+options.Value("--to-ports"), " to :")
	case target == "NETMAP":
		r.setNetmap(hostrules.ParsePrefix(options.Value("--to")))
	case r.verdict != goOn:
	case r.jumpTo != nil && options.Value("-g") != "":
		r.verdict = goTo
	case r.jumpTo != nil:
		r.verdict = jump
	case target == "MARK", target == "CONNMARK":
		r.marks = []markWrite{parseMarkTarget(options)}
	case options.Option("--notrack").Flag != "":
		r.verdict = notrack
	case !slices.Contains(passiveTargets, target):
		r.verdict = unknown
	}
}

// setNetmap takes the first address of a subnet for all of them. In a chain of the user's, the direction is not known.
func (r *rule) setNetmap(to netip.Prefix) {
	r.to = netip.AddrPortFrom(to.Addr(), 0)
	switch r.chain.hook {
	case prerouting:
		r.verdict = dnat
	case postrouting:
		r.verdict = snat
	default:
		r.verdict = unknown
	}
}

// parseNATTarget parses an address, a port after a colon, or both. Of a range, it returns the beginning.
func parseNATTarget(text string) netip.AddrPort {
	first, _, _ := strings.Cut(text, "-")
	if addr, err := netip.ParseAddr(strings.Trim(first, "[]")); err == nil {
		return netip.AddrPortFrom(addr, 0)
	}
	if port, ok := parseNumber(strings.TrimPrefix(first, ":")); ok {
		return netip.AddrPortFrom(netip.Addr{}, uint16(port))
	}
	target, _ := netip.ParseAddrPort(first) // The zero value stands for a target that is not known.
	return target
}

func parseMarkTarget(options iptrule.Rule) markWrite {
	packetMask, _ := parseNumber(options.Value("--nfmask"))
	connMask, _ := parseNumber(options.Value("--ctmask"))
	switch {
	case options.Option("--save-mark").Flag != "":
		return markWrite{connection: true, keep: ^connMask, take: packetMask}
	case options.Option("--restore-mark").Flag != "":
		return markWrite{keep: ^packetMask, take: connMask}
	}
	value, mask, ok := parseMaskedValue(options.Value("--set-xmark"))
	return markWrite{connection: options.Target() == "CONNMARK", keep: ^mask, flip: value, unknown: !ok}
}
