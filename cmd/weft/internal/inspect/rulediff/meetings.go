package rulediff

// meetings says for each rule of the administrator's, by its index, which packets of a trace have met it.
type meetings []meeting

// meeting has a bit for each stage.
type meeting struct{ met, matched uint8 }

func (c *comparison) meetingsOf(t trace) meetings {
	list := make(meetings, c.firewall.ruleCount)
	for i := range t.visits {
		v := &t.visits[i]
		if !v.isAdministrators() {
			continue
		}
		m := &list[v.rule.index]
		m.met |= v.stageBit()
		if v.matched {
			m.matched |= v.stageBit()
		}
	}
	return list
}

// find looks for the counterpart of another trace's visit: one with the same rule, at the same stage.
func (list meetings) find(v *visit) (matched, met bool) {
	m := list[v.rule.index]
	return m.matched&v.stageBit() != 0, m.met&v.stageBit() != 0
}

func (v *visit) stageBit() uint8 { return 1 << v.packet.stage }
