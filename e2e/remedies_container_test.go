//go:build e2e

package e2e

var containerRemedies = []remedySite{{name: "containers", cases: []remedyCase{
	{
		finding: "container-cut-off", beforeLanding: true,
		setUp: shell("network shop; start web --network shop"),
		fault: func(u *siteUser) { setInterfaceDown(u.t, u.e, "web") },
		types: []string{"docker restart web"},
	},
}}}
