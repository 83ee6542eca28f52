package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Parse reads a whole policy, as String writes it and hosts advertise it: the options policy=… and egress_policy=…, and
// rules after the words allow and deny. Line ends or semicolons separate them, and a # starts a comment. For a text that
// a user has written, use ParseFile.
func Parse(text string) (Policy, error) {
	p, err := parseLines(text)
	if err != nil {
		return Policy{}, err
	}
	p = p.WithDeniedRanges()
	return p, p.Check()
}

// softLineBreaks replaces the characters that TextEdit, Word and other editors show as line ends. After a comment, such
// a character would hide the next rule.
var softLineBreaks = strings.NewReplacer("\u2028", "\n", "\u2029", "\n", "\u0085", "\n", "\v", "\n")

// ParseFile is Parse for a user's file, in the encoding of any common editor. Address ranges become subnets, and a
// mistyped address or keyword is refused.
func ParseFile(data []byte) (Policy, error) {
	text, err := input.Text(data)
	if err != nil {
		return Policy{}, err
	}
	if json.Valid(text) { // such as a list of connections, which weft policy try takes after the policy
		return Policy{}, errors.New("this is JSON, not a policy; give a file with lines such as policy=closed and allow " + example)
	}
	p, err := parseLines(softLineBreaks.Replace(string(text)))
	if err != nil {
		return Policy{}, err
	}
	p.Allow = ExpandRanges(p.Allow)
	p.Deny = ExpandRanges(p.Deny)
	if misreads := p.Misreads(); len(misreads) > 0 {
		return Policy{}, misreads[0]
	}
	if err := p.CheckGroupNames(); err != nil {
		return Policy{}, err
	}
	for _, rule := range slices.Concat(p.Allow, p.Deny) {
		if !rule.concernsNetwork() {
			return Policy{}, fmt.Errorf("rule %q: %w", clip(rule.String()), errNoGroup)
		}
	}
	return p, p.Check()
}

func parseLines(text string) (Policy, error) {
	reader := fileReader{seen: map[string]bool{}}
	for n, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if err := reader.readLine(line); err != nil {
			return Policy{}, fmt.Errorf("line %d: %w", n+1, err)
		}
	}
	if len(reader.seen) == 0 {
		return Policy{}, errors.New("the policy is empty; write policy=open if everybody may talk to everybody")
	}
	return reader.policy, nil
}

// fileReader collects a policy from its lines.
type fileReader struct {
	policy Policy
	seen   map[string]bool // the keywords read so far
}

var (
	// keywordAndValue matches "policy=closed", "policy = closed", "policy: closed" and "allow web -> db". A colon must
	// follow the keyword directly, because an IPv6 address can begin with a colon.
	keywordAndValue = lazyregexp.New(`(?is)^(policy|egress_policy|allow|deny)(?:\s*=|:|\s|$)\s*(.*)$`)
	// otherOption matches the start of an option with any name.
	otherOption = lazyregexp.New(`^([\w-]+)\s*=`)
)

// readLine reads statements with semicolons between them. A rule without allow or deny belongs to the keyword before it.
func (r *fileReader) readLine(line string) error {
	keyword := ""
	var pending error // the error for an allow or deny keyword that no rule has followed yet
	line = unquoteValue(line)
	for statement := range strings.SplitSeq(line, ";") {
		statement = strings.TrimSpace(statement)
		if statement == "" {
			continue
		}
		inRules := keyword == "allow" || keyword == "deny"
		match := keywordAndValue().FindStringSubmatch(statement)
		value := statement
		switch {
		case match != nil && (!inRules || !continuesSide(match[2])):
			keyword = input.Keyword(match[1])
			value = match[2]
		case !inRules:
			return unknownStatement(statement)
		}
		err := r.apply(keyword, value)
		if err != nil && !errors.Is(err, errNoRule) {
			return err
		}
		pending = err
	}
	return pending
}

// continuesSide reports whether text begins with an arrow or a comma. The word before text is then a group and not a
// keyword, like deny in "allow a -> b; deny -> b".
func continuesSide(text string) bool {
	return strings.HasPrefix(text, "->") || strings.HasPrefix(text, ",")
}

// quotedValue matches a line whose value has quotes, as in a Compose file.
var quotedValue = lazyregexp.New(`^(\s*\w+\s*[=:]?\s*)(?:"([^"]*)"|'([^']*)')\s*$`)

func unquoteValue(line string) string { return quotedValue().ReplaceAllString(line, "$1$2$3") }

func unknownStatement(statement string) error {
	if err := input.Typography(statement); err != nil {
		return err
	}
	if match := otherOption().FindStringSubmatch(statement); match != nil {
		return fmt.Errorf("%q is not a policy option; write policy=closed or egress_policy=none", clip(match[1]))
	}
	word := strings.Fields(statement)[0]
	return fmt.Errorf("a line cannot start with %q; write allow or deny before a rule, as allow %s", clip(word), example)
}

func (r *fileReader) apply(keyword, value string) (err error) {
	repeated := r.seen[keyword]
	r.seen[keyword] = true
	switch {
	case keyword == "allow":
		return appendRules(&r.policy.Allow, value)
	case keyword == "deny":
		return appendRules(&r.policy.Deny, value)
	case repeated:
		return fmt.Errorf("%s appears twice; remove one", keyword)
	case keyword == "policy":
		r.policy.Closed, err = ParseDefault(value)
	default:
		r.policy.Egress, err = ParseEgress(value)
	}
	return err
}

func appendRules(list *[]Rule, text string) error {
	if text == "|" || text == ">" {
		return fmt.Errorf("%s begins a block of YAML; write allow or deny before each rule, as allow %s", text, example)
	}
	rules, err := ParseRules(text)
	if err != nil {
		return err
	}
	*list = append(*list, rules...)
	if len(*list) > maxRules {
		return fmt.Errorf("more than %d rules; use fewer, or larger groups", maxRules)
	}
	return nil
}
