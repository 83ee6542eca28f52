package displayname

import (
	"net/netip"
	"strings"
	"testing"
)

func example() *Table {
	var names Table
	names.AddNetwork(strings.Repeat("a", 64), "blue")
	names.AddNetwork(strings.Repeat("b", 64), "")
	names.AddEndpoint(strings.Repeat("c", 64), "web")
	names.AddEndpoint(strings.Repeat("d", 64), "")
	names.AddAddress(netip.MustParseAddr("fd00::2"), "web")
	for _, container := range []string{"one", "", "two"} {
		names.AddAddress(netip.MustParseAddr("10.0.0.3"), container)
	}
	return &names
}

func TestReplaceNamesKnownNetworksAndContainers(t *testing.T) {
	for text, want := range map[string]string{
		"endpoint cccccccccccc of network aaaaaaaaaaaa has it": "container web of network blue has it",
		"is published for [fd00::2]:80; stop it":               "is published for container web at [fd00::2]:80; stop it",
	} {
		got := example().Replace(text)
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if !Needed(text) || Needed(got) {
			t.Errorf("%q: Needed is %t before and %t after", text, Needed(text), Needed(got))
		}
	}
}

func TestReplaceKeepsCommandsAndUnknownOrAmbiguousReferences(t *testing.T) {
	for _, text := range []string{
		"weft network forget aaaaaaaaaaaa",
		"network aaaaaaaaaaaaaaaa",
		"endpoint dddddddddddd of network bbbbbbbbbbbb",
		"network cccccccccccc",
		"published for 10.0.0.3:80",
		"published for nobody:80",
	} {
		if got := example().Replace(text); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	}
}
