// Package displayname puts the names of networks and containers into messages.
//
// The engine sends only IDs to a network driver, so messages say "network ID", "endpoint ID" or "published for
// ADDRESS:PORT". Code that shows such a message to people fills a [Table] and calls [Table.Replace]. Other IDs stay,
// such as those in suggested commands.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/drivers/remote/driver.go, CreateEndpoint; moby/moby#52870.
package displayname

import (
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
)

// reference matches the phrases that Replace can name.
var reference = lazyregexp.New(`\b(?:(?:network|endpoint) [0-9a-f]{12}|` + errtext.PublishedFor + `\S+:\d+)\b`)

// Needed reports whether a text refers to a network or a container without its name.
func Needed(text string) bool { return reference().MatchString(text) }

// Table holds known names. The zero value is an empty table.
type Table struct {
	phrases map[string]string     // phrases maps "network ID" and "endpoint ID" to their replacements.
	holders map[netip.Addr]string // holders has container names, and "" for an address of several containers.
}

// AddNetwork adds a network. Its name may be "" if it is unknown.
func (t *Table) AddNetwork(id, name string) {
	if name != "" {
		t.add("network "+terminal.Short(id), "network "+name)
	}
}

// AddEndpoint adds an endpoint. The name of its container may be "" if it is unknown.
func (t *Table) AddEndpoint(id, container string) {
	if container != "" {
		t.add("endpoint "+terminal.Short(id), "container "+container)
	}
}

// AddAddress adds an address of a container. Add those of unnamed containers too, because subnets may overlap.
func (t *Table) AddAddress(a netip.Addr, container string) {
	if t.holders == nil {
		t.holders = map[netip.Addr]string{}
	}
	if other, ok := t.holders[a]; ok && other != container {
		container = ""
	}
	t.holders[a] = container
}

func (t *Table) add(phrase, replacement string) {
	if t.phrases == nil {
		t.phrases = map[string]string{}
	}
	t.phrases[phrase] = replacement
}

// Replace returns text with the names that the table has.
func (t *Table) Replace(text string) string {
	return reference().ReplaceAllStringFunc(text, func(phrase string) string {
		if named, ok := t.phrases[phrase]; ok {
			return named
		}
		to, err := netip.ParseAddrPort(strings.TrimPrefix(phrase, errtext.PublishedFor))
		if err != nil || t.holders[to.Addr()] == "" {
			return phrase
		}
		return errtext.PublishedFor + "container " + t.holders[to.Addr()] + " at " + to.String()
	})
}
