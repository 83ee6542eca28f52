//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// wantNoWarningOfDoctor checks that a reader who has followed a page gets neither a warning nor an error from weft doctor.
func wantNoWarningOfDoctor(t *testing.T, hosts ...*harness.Engine) {
	t.Helper()
	u := newSiteUser(t, site{hosts: hosts})
	for i, e := range hosts {
		waittest.For(t, "doctor is content on "+e.Name, func() error { return u.at(i).doctorIsContent("", nil) })
	}
}
