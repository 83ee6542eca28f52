//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// TestUnknownReleaseGetsARemark checks that an engine release that the tables do not know is tested too, because
// Debian's suites change.
func TestUnknownReleaseGetsARemark(t *testing.T) {
	t.Parallel()
	for release, expected := range map[string]string{
		"20.10.24": "", "26.1.5": "", "28.5.2": "",
		"24.0.7": "20.10", "26.0.1": "26.1", "27.5.1": "28.5", "28.6.0": "28.5", "29.1.2": "29.8", "30.0.1": "29.8",
	} {
		remark := harness.UnknownRelease(release)
		if expected == "" && remark != "" || expected != "" && !strings.HasSuffix(remark, "what Docker "+expected+" does") {
			t.Errorf("%s: remark %q, want the expectations of %q", release, remark, expected)
		}
	}
	differs := parity.Probe{Want: "weft's", Differs: map[int]string{20: "old", 28: "newest known"}}
	if got, _ := differs.BuiltinWant(30); got != "newest known" {
		t.Errorf("of Docker 30, the tables expect %q", got)
	}
}

// TestReadmeNamesTestedEngineReleases checks that the README names the engine releases that the tests run.
func TestReadmeNamesTestedEngineReleases(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	last := len(harness.KnownReleases) - 1
	want := "The tests run Docker " + strings.Join(harness.KnownReleases[:last], ", ") + " and " + harness.KnownReleases[last] + " on"
	if !strings.Contains(strings.Join(strings.Fields(string(b)), " "), want) {
		t.Errorf("README.md does not say %q", want)
	}
}
