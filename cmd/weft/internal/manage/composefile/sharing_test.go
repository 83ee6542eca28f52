package composefile

import "testing"

func TestSharingNamesWhatAnEditCopiesOrSpreads(t *testing.T) {
	const shared = "x-list: &list [a, b]\nx-map: &map {a: null}\nx-base: &base {networks: [a]}\nx-image: &image {image: web}\n"
	for web, want := range map[string][2]string{
		"{networks: [a]}":      {},
		"{networks: *map}":     {},
		"{<<: *image}":         {},
		"*image":               {},
		"{networks: *list}":    {"networks", ""},
		"{<<: *base}":          {"networks", ""},
		"*base":                {"networks", ""},
		"&own {networks: [a]}": {"", "own"},
	} {
		copied, anchor := Sharing(shared+"services:\n  web: "+web+"\n", []any{"services", "web", "networks", "a", "ipv4_address"})
		if got := [2]string{copied, anchor}; got != want {
			t.Errorf("%s: got %q, want %q", web, got, want)
		}
	}
}
