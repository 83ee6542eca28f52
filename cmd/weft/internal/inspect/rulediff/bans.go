package rulediff

// longBanList is the number of bans in a row from which they count as one rule.
const longBanList = 32

// mergeBans replaces each long run of rules that drop one source, as fail2ban writes them, with one rule for a set. The
// rules in Docker's chains stay, because each needs a remedy of its own.
func (c *chain) mergeBans() {
	if c.isDockers() {
		return
	}
	var merged []*rule
	for rest := c.rules; len(rest) > 0; {
		length := 0
		for length < len(rest) && rest[length].isBan() {
			length++
		}
		if length >= longBanList {
			merged = append(merged, banOfAll(rest[:length]))
		} else {
			length = max(length, 1)
			merged = append(merged, rest[:length]...)
		}
		rest = rest[length:]
	}
	c.rules = merged
}

func (r *rule) isBan() bool {
	if r.verdict != drop || len(r.conditions) != 1 {
		return false
	}
	only := r.conditions[0]
	return only.field == srcAddr && !only.negated && only.set == nil
}

// banOfAll returns the first of the rules, with the addresses of all.
func banOfAll(bans []*rule) *rule {
	set := &addressSet{name: bans[0].text}
	for _, r := range bans {
		for _, addresses := range r.conditions[0].addresses {
			set.members.AddRange(addresses)
		}
	}
	all := *bans[0]
	all.conditions = []condition{{field: srcAddr, set: set}}
	return &all
}
