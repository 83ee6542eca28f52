package upgradenotes

import "testing"

func TestNotesNameIPv4ForwardingByWeft(t *testing.T) {
	for family, want := range map[string]int{"ipv4": 1, "ipv6": 0} {
		var f Facts
		f.Status.Guard = []string{family}
		if got := findIPv4ForwardingByWeft(f); len(got) != want {
			t.Errorf("with a guard of %s: got %q", family, got)
		}
	}
}
