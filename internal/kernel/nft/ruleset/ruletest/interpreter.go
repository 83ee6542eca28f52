package ruletest

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// element has the range of each part of its key, and the parts of its data.
type element struct {
	set               string
	first, last, data [][]byte
}

// machine runs one packet through a table.
type machine struct {
	Table
	packet
	elements []element // shared with the case, so a change makes a copy
	regs     [64]byte
	steps    []string
}

// noMatch ends a rule without a verdict.
const noMatch = "no match"

// run returns the verdict of a chain.
func (m *machine) run(chain string) string {
	for _, r := range m.chain(chain).Rules {
		verdict := ""
		for _, e := range r.Exprs {
			if verdict = m.eval(e); verdict != "" {
				break
			}
		}
		switch kind, target, _ := strings.Cut(verdict, " "); {
		case verdict == "" || verdict == noMatch:
		case kind == "goto" || kind == "jump":
			m.steps = append(m.steps, verdict)
			if v := m.run(target); kind == "goto" || v != "return" {
				return v
			}
		default:
			return verdict
		}
	}
	return "return"
}

// reg returns n bytes of the registers, starting at the given 32-bit register.
func (m *machine) reg(reg uint32, n int) []byte {
	require(reg >= unix.NFT_REG32_00, "register", reg)
	return m.regs[4*(reg-unix.NFT_REG32_00):][:n]
}

// store fills registers, and pads the last one with zeros. It ends the rule if there is no value.
func (m *machine) store(reg uint32, value []byte) string {
	to := m.reg(reg, (len(value)+3)&^3)
	clear(to)
	copy(to, value)
	return match(value != nil)
}

func match(ok bool) string {
	if ok {
		return ""
	}
	return noMatch
}

// values returns copies of the parts of a concatenation.
func (m *machine) values(typ string, reg uint32) (list [][]byte) {
	types, regs := layout(typ, reg)
	for i, typ := range types {
		list = append(list, bytes.Clone(m.reg(regs[i], sizes[typ])))
	}
	return list
}

// find returns the index of the element with a key, or -1.
func (m *machine) find(set string, key [][]byte) int {
	return slices.IndexFunc(m.elements, func(e element) bool {
		if e.set != set {
			return false
		}
		for i, k := range key {
			if !within(k, e.first[i], e.last[i]) {
				return false
			}
		}
		return true
	})
}

func within(v, first, last []byte) bool {
	return bytes.Compare(first, v) <= 0 && bytes.Compare(v, last) <= 0
}

// eval executes an expression. It returns a verdict, noMatch, or "" if the rule goes on.
func (m *machine) eval(e any) string {
	if f, reg, set, ok := load(e); ok && set {
		m.fields[f.name] = bytes.Clone(m.reg(reg, sizes[f.typ]))
		m.steps = append(m.steps, f.name+" set "+format(f.typ, m.fields[f.name]))
		return ""
	} else if ok {
		return m.store(reg, m.fields[f.name])
	}
	random := func(modulus uint32) []byte {
		return binary.NativeEndian.AppendUint32(nil, uint32(must(strconv.Atoi(m.props["random"])))%modulus)
	}
	switch e := e.(type) {
	case *expr.Payload:
		if len(m.headers[e.Base]) < int(e.Offset+e.Len) {
			return noMatch
		}
		part, f := m.headers[e.Base][e.Offset:][:e.Len], headerField(e)
		if e.OperationType == expr.PayloadLoad {
			return m.store(e.DestRegister, part)
		}
		copy(part, m.reg(e.SourceRegister, len(part)))
		m.steps = append(m.steps, f.name+" set "+format(f.typ, part))
	case *expr.Immediate:
		return m.store(e.Register, e.Data)
	case *expr.Numgen:
		if e.Modulus == 1 {
			return m.store(e.Register, binary.NativeEndian.AppendUint32(nil, e.Offset))
		}
		return m.store(e.Register, random(e.Modulus))
	case *expr.Hash:
		return m.store(e.DestRegister, random(e.Modulus))
	case *expr.Bitwise:
		v := bytes.Clone(m.reg(e.SourceRegister, int(e.Len)))
		for i := range v {
			v[i] = v[i]&e.Mask[i] ^ e.Xor[i]
		}
		return m.store(e.DestRegister, v)
	case *expr.Cmp:
		c := bytes.Compare(m.reg(e.Register, len(e.Data)), e.Data)
		return match(pick(map[expr.CmpOp]bool{
			expr.CmpOpEq: c == 0, expr.CmpOpNeq: c != 0, expr.CmpOpLt: c < 0, expr.CmpOpLte: c <= 0, expr.CmpOpGt: c > 0, expr.CmpOpGte: c >= 0,
		}, "operator", e.Op))
	case *expr.Range:
		return match(within(m.reg(e.Register, len(e.FromData)), e.FromData, e.ToData) == (e.Op == expr.CmpOpEq))
	case *expr.Lookup:
		return m.lookup(e, m.set(e.SetName))
	case *expr.Dynset:
		return m.dynset(e, m.set(e.SetName))
	case *expr.NAT:
		statement, _, typ := natWords(e)
		verdict := statement + " to " + format(typ, m.reg(e.RegAddrMin, sizes[typ]))
		if e.RegProtoMin != 0 {
			verdict += " port " + format("inet_service", m.reg(e.RegProtoMin, 2))
		}
		return verdict
	case Fwd:
		return "fwd to " + format("iface_index", m.reg(e.Register, 4))
	case *expr.Counter, *expr.Notrack:
		m.steps = append(m.steps, plain(e))
	default:
		return plain(e)
	}
	return ""
}

func (m *machine) lookup(e *expr.Lookup, s Set) string {
	i := m.find(s.Name, m.values(s.Key, e.SourceRegister))
	if i < 0 || !e.IsDestRegSet {
		return match(i >= 0 != e.Invert)
	}
	if s.Data == "verdict" {
		return strings.TrimPrefix(format(s.Data, m.elements[i].data[0]), "continue")
	}
	_, regs := layout(s.Data, e.DestRegister)
	for n, reg := range regs {
		m.store(reg, m.elements[i].data[n])
	}
	return ""
}

func (m *machine) dynset(e *expr.Dynset, s Set) string {
	key, operation := m.values(s.Key, e.SrcRegKey), pick(dynsetOperations, "dynset operation", e.Operation)
	words := []string{operation, "@" + s.Name}
	types, _ := layout(s.Key, 0)
	for i, typ := range types {
		words = append(words, strings.Trim(format(typ, key[i]), `"`))
	}
	m.steps = append(m.steps, strings.Join(words, " "))
	switch i := m.find(s.Name, key); {
	case operation == "delete" && i >= 0:
		m.elements = slices.Delete(slices.Clone(m.elements), i, i+1)
	case operation != "delete" && i < 0:
		el := element{set: s.Name, first: key, last: key}
		if s.Data != "" {
			el.data = m.values(s.Data, e.SrcRegData)
		}
		m.elements = append(slices.Clip(m.elements), el)
	}
	for _, x := range e.Exprs {
		if l, ok := x.(*expr.Limit); ok {
			return match(l.Over == (m.props["limit"] == "over"))
		}
		plain(x)
	}
	return ""
}
