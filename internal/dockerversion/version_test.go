package dockerversion

import "testing"

func TestVersionsOfDistributionsCompareByTheirNumbers(t *testing.T) {
	for text, want := range map[string]struct{ atLeast, knownBefore bool }{
		"26.1.3":            {atLeast: true},
		"26.1.5+dfsg1":      {atLeast: true},
		"v26.1.3-desktop.1": {atLeast: true},
		"26.10":             {atLeast: true},
		"26.1.2":            {knownBefore: true},
		"19.03.15":          {knownBefore: true},
		"18.09.1-ce":        {knownBefore: true},
		"dev":               {},
		"":                  {},
	} {
		v := Parse(text)
		if v.AtLeast(26, 1, 3) != want.atLeast || v.KnownBefore(26, 1, 3) != want.knownBefore {
			t.Errorf("%q is read as %+v; compared with 26.1.3, want %+v", text, v, want)
		}
	}
}
