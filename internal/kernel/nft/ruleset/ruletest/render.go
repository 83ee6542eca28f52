package ruletest

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// symbol is what a register holds while a rule is printed.
type symbol struct {
	field
	constant  []byte
	mask, xor []byte
	lookup    int // if the register holds a map's result, the position of the lookup among the rule's words, counted from 1
}

var operators = map[expr.CmpOp]string{
	expr.CmpOpEq: "", expr.CmpOpNeq: "!= ", expr.CmpOpLt: "< ", expr.CmpOpLte: "<= ", expr.CmpOpGt: "> ", expr.CmpOpGte: ">= ",
}

var verdicts = map[expr.VerdictKind]string{
	expr.VerdictAccept: "accept", expr.VerdictDrop: "drop", expr.VerdictReturn: "return",
	expr.VerdictGoto: "goto ", expr.VerdictJump: "jump ",
}

var dynsetOperations = map[uint32]string{unix.NFT_DYNSET_OP_ADD: "add", unix.NFT_DYNSET_OP_UPDATE: "update", 2: "delete"}

// printer prints one rule. Unlike nft, it keeps matches that others imply, such as "meta nfproto ipv4" before
// "ip saddr", and it shows which checksums a write to a header updates.
type printer struct {
	regs      map[uint32]symbol
	words     []string
	checksums []string
}

func (p *printer) printf(format string, args ...any) {
	p.words = append(p.words, fmt.Sprintf(format, args...))
}

// use returns the text of a register. A constant is printed as typ.
func (p *printer) use(reg uint32, typ string) string {
	s := pick(p.regs, "register", reg)
	if s.lookup > 0 {
		p.words[s.lookup-1] = "" // the map lookup is printed where its result is used
	}
	switch {
	case s.constant != nil:
		return format(typ, s.constant)
	case s.mask == nil:
		return s.name
	case isFlags(s.typ):
		s.name += " & (" + strings.ReplaceAll(format(s.typ, s.mask), ",", " | ") + ")"
	case s.typ == "inet_service":
		s.name += " & " + format("raw", s.mask)
	case slices.Min(s.mask) != 0xff:
		s.name += " & " + format(s.typ, s.mask)
	}
	if slices.Max(s.xor) != 0 {
		s.name += " ^ " + format(s.typ, s.xor)
	}
	return s.name
}

func (p *printer) concat(typ string, reg uint32) string {
	types, regs := layout(typ, reg)
	for i := range types {
		types[i] = p.use(regs[i], types[i])
	}
	return strings.Join(types, " . ")
}

func (p *printer) compare(e *expr.Cmp) {
	s, op := pick(p.regs, "register", e.Register), pick(operators, "operator", e.Op)
	switch {
	case isFlags(s.typ) && s.mask != nil && e.Op == expr.CmpOpNeq && slices.Max(e.Data)|slices.Max(s.xor) == 0:
		p.printf("%s %s", s.name, format(s.typ, s.mask))
	case s.name == "frag frag-off" && format("raw", s.mask) == "0xfff8" && slices.Max(s.xor) == 0: // nft prints the fragment offset in units of 8 bytes
		p.printf("%s %s%g", s.name, op, float64(binary.BigEndian.Uint16(e.Data))/8)
	case strings.HasPrefix(s.typ, "ipv") && len(e.Data) < sizes[s.typ]:
		length := 8 * len(e.Data)
		for _, b := range s.mask {
			length -= bits.OnesCount8(^b)
		}
		p.printf("%s %s%s/%d", s.name, op, format(s.typ, e.Data), length)
	default:
		if op == "" && (s.mask != nil || s.constant != nil || s.lookup > 0) {
			op = "== "
		}
		p.printf("%s %s%s", p.use(e.Register, s.typ), op, format(s.typ, e.Data))
	}
}

func (p *printer) payload(e *expr.Payload) {
	f := headerField(e)
	if f.name == "icmp type" && slices.Contains(p.words, "meta l4proto ipv6-icmp") {
		f.name = "icmpv6 type"
	}
	if e.OperationType == expr.PayloadLoad {
		p.regs[e.DestRegister] = symbol{field: f}
		return
	}
	if s := p.regs[e.SourceRegister]; s.constant != nil {
		p.printf("%s set %s", f.name, format(f.typ, s.constant[:e.Len]))
	} else {
		p.printf("%s set %s", f.name, p.use(e.SourceRegister, f.typ))
	}
	if e.CsumType != expr.CsumTypeNone {
		p.checksums = append(p.checksums, fmt.Sprint("at ", e.CsumOffset))
	}
	if e.CsumFlags != 0 {
		p.checksums = append(p.checksums, "of layer 4")
	}
}

func (p *printer) lookup(e *expr.Lookup, s Set) {
	key := p.concat(s.Key, e.SourceRegister)
	switch {
	case e.Invert:
		p.printf("%s != @%s", key, s.Name)
	case !e.IsDestRegSet:
		p.printf("%s @%s", key, s.Name)
	case s.Data == "verdict":
		p.printf("%s vmap @%s", key, s.Name)
	default:
		p.printf("%s @%s", key, s.Name) // this text stays only if no later expression uses the map's result
		types, regs := layout(s.Data, e.DestRegister)
		for i, reg := range regs {
			p.regs[reg] = symbol{field: field{key + " map @" + s.Name, types[i]}, lookup: len(p.words)}
		}
	}
}

func (p *printer) dynset(e *expr.Dynset, s Set) {
	require(!e.Invert, "dynset", e)
	element := p.concat(s.Key, e.SrcRegKey)
	if e.Timeout != 0 {
		element += " timeout " + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(e.Timeout.String())
	}
	var attached strings.Builder
	for _, x := range e.Exprs {
		if l, ok := x.(*expr.Limit); ok && l.Over && l.Type == expr.LimitTypePkts && l.Unit == expr.LimitTimeSecond {
			fmt.Fprintf(&attached, " limit rate over %d/second burst %d packets", l.Rate, l.Burst)
			continue
		}
		_, ok := x.(*expr.Counter)
		require(ok, "expression of an element", x)
		attached.WriteString(" counter")
	}
	element += attached.String()
	if s.Data != "" {
		element += " : " + p.concat(s.Data, e.SrcRegData)
	}
	p.printf("%s @%s { %s }", pick(dynsetOperations, "dynset operation", e.Operation), s.Name, element)
}

// natWords returns the statement of a translation, its family, and the type of its address.
func natWords(e *expr.NAT) (statement, family, typ string) {
	require(*e == expr.NAT{Type: e.Type, Family: e.Family, RegAddrMin: e.RegAddrMin, RegProtoMin: e.RegProtoMin, Specified: e.Specified}, "NAT option", e)
	statement = pick(map[expr.NATType]string{expr.NATTypeSourceNAT: "snat", expr.NATTypeDestNAT: "dnat"}, "NAT type", e.Type)
	if e.Family == unix.NFPROTO_IPV6 {
		return statement, "ip6", "ipv6_addr"
	}
	return statement, "ip", "ipv4_addr"
}

// plain returns the text of a statement without operands.
func plain(e any) string {
	switch e := e.(type) {
	case *expr.Verdict:
		return pick(verdicts, "verdict", e.Kind) + e.Chain
	case *expr.Counter:
		return "counter"
	case *expr.Notrack:
		return "notrack"
	case *expr.Masq:
		require(*e == expr.Masq{}, "masquerade option", e)
		return "masquerade"
	}
	require(false, "expression", e)
	return ""
}

// render returns a rule in nft's syntax.
func (t Table) render(r Rule) string {
	p := printer{regs: map[uint32]symbol{}}
	for _, e := range r.Exprs {
		if f, reg, set, ok := load(e); ok && set {
			p.printf("%s set %s", f.name, p.use(reg, f.typ))
			continue
		} else if ok {
			p.regs[reg] = symbol{field: f}
			continue
		}
		switch e := e.(type) {
		case *expr.Payload:
			p.payload(e)
		case *expr.Immediate:
			p.regs[e.Register] = symbol{typ: "raw", constant: e.Data}
		case *expr.Numgen:
			if e.Type == unix.NFT_NG_INCREMENTAL && e.Modulus == 1 {
				p.regs[e.Register] = symbol{field: field{fmt.Sprint("numgen inc mod 1 offset ", e.Offset), "iface_index"}}
				break
			}
			require(e.Type == unix.NFT_NG_RANDOM && e.Offset == 0, "numgen", e)
			p.regs[e.Register] = symbol{field: field{fmt.Sprint("numgen random mod ", e.Modulus), "integer"}}
		case *expr.Hash:
			require(e.Type == expr.HashTypeJenkins && e.Offset == 0, "hash", e)
			key := p.concat(strings.Repeat("integer . ", int(e.Length)/4-1)+"integer", e.SourceRegister)
			p.regs[e.DestRegister] = symbol{field: field{fmt.Sprintf("jhash %s mod %d seed %#x", key, e.Modulus, e.Seed), "integer"}}
		case *expr.Bitwise:
			s := pick(p.regs, "register", e.SourceRegister)
			require(s.mask == nil, "second bitwise operation", e)
			s.mask, s.xor = e.Mask, e.Xor
			p.regs[e.DestRegister] = s
		case *expr.Cmp:
			p.compare(e)
		case *expr.Range:
			p.printf("%s %s%d-%d", p.use(e.Register, "byte"), pick(operators, "operator", e.Op), e.FromData[0], e.ToData[0])
			require(len(e.FromData) == 1, "range", e)
		case *expr.Lookup:
			p.lookup(e, t.set(e.SetName))
		case *expr.Dynset:
			p.dynset(e, t.set(e.SetName))
		case *expr.NAT:
			statement, family, typ := natWords(e)
			to := p.use(e.RegAddrMin, typ)
			if e.RegProtoMin != 0 && p.use(e.RegProtoMin, "inet_service") != to { // print the port unless it comes from the address's map lookup
				to += " : " + p.use(e.RegProtoMin, "inet_service")
			}
			p.printf("%s %s to %s", statement, family, to)
		case Fwd:
			p.printf("fwd to %s", p.use(e.Register, "iface_index"))
		default:
			p.printf("%s", plain(e))
		}
	}
	if len(p.checksums) > 0 {
		p.printf("# updates checksums %s", strings.Join(p.checksums, ", "))
	}
	return strings.Join(strings.Fields(strings.Join(p.words, " ")), " ")
}
