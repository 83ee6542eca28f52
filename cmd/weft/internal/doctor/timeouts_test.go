package doctor

import (
	"strings"
	"testing"
)

func TestTimeoutGetsNoAdviceToStartWhatRuns(t *testing.T) {
	for want, f := range map[string]Facts{
		"wait":      {Silent: "timeout", EngineSlow: true, Plugins: []Plugin{{Error: "timeout"}}},
		"try again": {Plugins: []Plugin{{Error: "timeout", Slow: true}}},
	} {
		findings := f.Findings()
		if len(findings) == 0 {
			t.Errorf("no finding that advises to %s", want)
		}
		for _, x := range findings {
			if !strings.HasPrefix(x.Do, want) {
				t.Errorf("%s: advises %q, want %q", x.Code, x.Do, want)
			}
		}
	}
}
