//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// wantNoWarningOfDoctor checks that a reader who has followed a page gets neither a warning nor an error from weft doctor.
func wantNoWarningOfDoctor(t *testing.T, hosts ...*harness.Engine) {
	t.Helper()
	wantDoctorContent(t, nil, hosts)
}

// wantOnlyAnnouncedWarning is wantNoWarningOfDoctor for a page on which a container gets its address from the router.
// Before Docker 29, doctor warns of that, and the page must say so.
func wantOnlyAnnouncedWarning(t *testing.T, page string, hosts ...*harness.Engine) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	const announcement = "warns that the address can change"
	if !strings.Contains(stableWords(string(text)), announcement) {
		t.Errorf("%s does not say that doctor %s", page, announcement)
	}
	var announced []string
	if harness.Suite.Version.Major < 29 {
		announced = []string{"address-unpinned"}
	}
	wantDoctorContent(t, announced, hosts)
}

func wantDoctorContent(t *testing.T, announced []string, hosts harness.Members) {
	t.Helper()
	u := newSiteUser(t, site{hosts: hosts})
	for i, e := range hosts {
		waittest.For(t, "doctor is content on "+e.Name, func() error { return u.at(i).doctorIsContent("", announced) })
	}
}
