// Package compose writes the lines of a Compose file that commands advise their users to add.
package compose

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/driver/policy"
)

// PolicyAdvice introduces the lines of [PolicyOptions].
const PolicyAdvice = "To keep the policy, give the network these options in the Compose file, in place of its earlier policy:"

// PolicyOptions returns the lines that give a network a policy, indented as below the network's name.
func PolicyOptions(p policy.Policy) string {
	var b strings.Builder
	b.WriteString("    driver_opts:\n")
	if p.Closed {
		b.WriteString("      policy: closed\n")
	} else {
		b.WriteString("      policy: open\n")
	}
	if p.Egress != "" {
		fmt.Fprintf(&b, "      egress_policy: %s\n", p.Egress)
	}
	writeRules(&b, "allow", p.Allow)
	writeRules(&b, "deny", p.Deny)
	return b.String()
}

// writeRules writes an option with one rule a line. In a literal block, YAML gives * and > no meaning.
func writeRules(b *strings.Builder, option string, rules []policy.Rule) {
	if len(rules) == 0 {
		return
	}
	fmt.Fprintf(b, "      %s: |\n", option)
	for _, r := range rules {
		fmt.Fprintf(b, "        %s\n", r)
	}
}
