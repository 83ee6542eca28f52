// Package iptrule parses a rule as iptables -S and iptables-save print it.
package iptrule

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// Rule has the options of a rule in their order, without its comments.
type Rule []Option

// Option is a flag with its arguments, such as ! -o eth0.
type Option struct {
	Flag    string
	Values  []string
	Negated bool
}

// token matches a quoted text or a word.
var token = lazyregexp.New(`"(\\.|[^"\\])*"|\S+`)

// textFlags take a free text, which may look like a flag. iptables quotes it only if it has special characters.
var textFlags = []string{"--comment", "--log-prefix", "--nflog-prefix"}

// Parse parses a rule, with or without its -A CHAIN.
func Parse(line string) (r Rule) {
	previous := ""
	for _, word := range token().FindAllString(line, -1) {
		switch {
		case word == "!":
		case strings.HasPrefix(word, "-") && !slices.Contains(textFlags, previous):
			r = append(r, Option{Flag: word, Negated: previous == "!"})
		case len(r) > 0:
			last := &r[len(r)-1]
			last.Values = append(last.Values, word)
		}
		previous = word
	}
	return slices.DeleteFunc(r, func(o Option) bool { return o.Flag == "--comment" || o.Flag == "-m" && o.Value() == "comment" })
}

// escaped matches a character that iptables has escaped in a quoted text.
var escaped = lazyregexp.New(`\\(.)`)

// Words returns the arguments that make up a rule, with its comments, and without quotes.
func Words(line string) []string {
	words := token().FindAllString(line, -1)
	for i, word := range words {
		if len(word) > 1 && strings.HasPrefix(word, `"`) && strings.HasSuffix(word, `"`) {
			words[i] = escaped().ReplaceAllString(word[1:len(word)-1], "$1")
		}
	}
	return words
}

// Value returns the option's first argument, or "".
func (o Option) Value() string {
	if len(o.Values) == 0 {
		return ""
	}
	return o.Values[0]
}

// Option returns the first option with one of the flags, or the zero Option.
func (r Rule) Option(flags ...string) Option {
	for _, o := range r {
		if slices.Contains(flags, o.Flag) {
			return o
		}
	}
	return Option{}
}

// Value returns the argument of one of the flags, or "" if it is missing or negated.
func (r Rule) Value(flags ...string) string {
	if o := r.Option(flags...); !o.Negated {
		return o.Value()
	}
	return ""
}

// Target returns the verdict or chain of -j, the chain of -g, or "".
func (r Rule) Target() string { return cmp.Or(r.Value("-j"), r.Value("-g")) }

// Drops reports whether the target is DROP or REJECT.
func (r Rule) Drops() bool { return r.Target() == "DROP" || r.Target() == "REJECT" }
