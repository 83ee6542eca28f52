//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var vpnFirst = regexp.MustCompile(`^start the VPN.*; otherwise .* out of a VPN's encryption$`)

// wantAdviceToStartVPN checks a host with UNDERLAY=tailscale0 and the network blue, on which tailscaled does not run.
func wantAdviceToStartVPN(t *testing.T, e *harness.Engine) {
	t.Helper()
	u := newSiteUser(t, site{hosts: harness.Members{e}})
	u.awaitsOnlyAdviceToStartVPN("host-refused")
	refusal := regexp.MustCompile(`(?s)start the VPN.*encryption`)
	for _, command := range []string{"weft set UNDERLAY=tailscale0", "network red -o mode=overlay -o vni=7"} {
		if out, err := u.tries(command); err == nil || !refusal.MatchString(stableWords(out)) {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}

// wantAdviceAfterTailscaleDown takes the addresses from the first node's tailscale0, as `tailscale down` does, until
// the other host is unreachable. That host must not get the blame.
func wantAdviceAfterTailscaleDown(t *testing.T, e *harness.Engine) {
	t.Helper()
	u := newSiteUser(t, site{hosts: harness.Members{e}})
	u.runs("ip address flush dev tailscale0 scope global")
	u.awaitsOnlyAdviceToStartVPN("host-unreachable")
	u.runs("ip address add " + tailnetHost4 + "/32 dev tailscale0; ip route replace " + tailnetPeer4 + " dev tailscale0 table 52")
	wantNoWarningOfDoctor(t, e)
}

// awaitsOnlyAdviceToStartVPN waits until doctor reports a code, and all its warnings and errors advise the VPN first.
func (u *siteUser) awaitsOnlyAdviceToStartVPN(code string) {
	u.t.Helper()
	waittest.For(u.t, "doctor advises to start the VPN", func() error {
		findings, err := u.findings()
		reported := slices.ContainsFunc(findings, func(f doctorFinding) bool { return f.Code == code })
		misleads := slices.ContainsFunc(findings, func(f doctorFinding) bool { return f.Severity != "note" && !vpnFirst.MatchString(f.Do) })
		if err == nil && (!reported || misleads) {
			return fmt.Errorf("doctor reports %+v", findings)
		}
		return err
	})
}
