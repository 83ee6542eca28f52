package upgradenotes

import "testing"

func TestNotesAreOnlyForUpgradesPastTheRelease(t *testing.T) {
	for _, c := range []struct {
		installed, bundled string
		want               bool
	}{
		{"1.3.0", "1.4.0", true},
		{"1.2.0", "1.10.0", true},
		{"", "1.4.0", true},
		{"1.3.0", "1.3.0", true},
		{"1.4.0", "1.4.1", false},
		{"1.3.0", "1.2.0", false},
		{"1.3.0", "", false},
	} {
		f := Facts{Installed: c.installed, Bundled: c.bundled}
		if got := f.upgradesPast("1.3.0"); got != c.want {
			t.Errorf("from %q to %q: got %v, want %v", c.installed, c.bundled, got, c.want)
		}
	}
}
