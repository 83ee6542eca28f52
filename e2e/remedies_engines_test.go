//go:build e2e

package e2e

import "github.com/weftnet/weft/e2e/internal/harness"

// These steps skip a case on the engines that cannot have its fault. make nightly has an engine for each.

// onlySinceDocker returns a step that skips a case on earlier engines.
func onlySinceDocker(major int, reason string) step {
	return func(u *siteUser) {
		if harness.Suite.Version.Major < major {
			u.t.Skipf("engines before %d %s", major, reason)
		}
	}
}

func needsCompose1(u *siteUser) {
	if _, err := u.tries("docker compose version"); err == nil {
		u.t.Skip("this engine has Compose 2, which drops `ipam: options`")
	}
}

func needsCompose2(u *siteUser) {
	if _, err := u.tries("docker compose version"); err != nil {
		u.t.Skip("this engine has Compose 1, which passes `ipam: options` on")
	}
}

func needsEngineWithoutNames(u *siteUser) {
	if harness.Suite.Version.Major >= 29 {
		u.t.Skip("this engine sends the names of containers, so they keep their addresses")
	}
}
