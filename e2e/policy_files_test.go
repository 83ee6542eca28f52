//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// overlayProject is one host's part of a project: a service with its group, the number of the host, and the ports at
// which web may reach db.
const overlayProject = `# Needs Compose 2.27.1 or later.
services:
  %[3]s:
    image: %[1]s
    container_name: %[3]s
    hostname: %[3]s
    entrypoint: [/probe, serve, "tcp:80", "tcp:81", "tcp:82"]
    stop_grace_period: 0s
    networks:
      shop:
        ipv4_address: 10.44.%[4]d.2
        driver_opts: {group: %[3]s}
networks:
  shop:
    name: shop
    driver: %[2]s
    driver_opts: {mode: overlay, vni: "4244", policy: closed, allow: "web -> db tcp %[5]s"}
    ipam:
      driver: %[2]s
      config: [{subnet: 10.44.0.0/16, ip_range: 10.44.%[4]d.0/24, gateway: 10.44.0.1}]
`

// overlayDB is the address of the service db of overlayProject.
const overlayDB = "10.44.2.2"

// writesOverlayProject writes a host's Compose file, and returns the command that recreates its service.
func (u *siteUser) writesOverlayProject(host int, ports string) string {
	u.t.Helper()
	needsCurrentCompose(u)
	service := []string{"web", "db"}[host]
	u.at(host).project().write(u.t, "compose.yaml", fmt.Sprintf(overlayProject, harness.Image, harness.Driver, service, host+1, ports))
	return "docker compose up -d --force-recreate"
}

func (u *siteUser) deploysOverlayProject(host int, ports string) {
	u.t.Helper()
	u.at(host).runs(u.writesOverlayProject(host, ports))
}

// awaitsOutput repeats a command until its output has all texts, and returns that output.
func (u *siteUser) awaitsOutput(command string, texts ...string) (out string) {
	u.t.Helper()
	waittest.For(u.t, command, func() error {
		out, _ = u.tries(command)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("no %q in: %s", text, out)
			}
		}
		return nil
	})
	u.t.Logf("%s$ %s\n%s", u.e.Name, command, out)
	return out
}

// webReachesOnly waits until web of overlayProject reaches db at one port, and not at another.
func (u *siteUser) webReachesOnly(open, closed string) {
	u.t.Helper()
	const dial = "docker exec web /probe dial -timeout 500ms tcp " + overlayDB + ":"
	u.awaitsOutput(dial+open, `"db"`)
	u.awaitsOutput(dial+closed, `"err"`)
}

// awaitsNoFinding waits until doctor reports a code on no host.
func (u *siteUser) awaitsNoFinding(code string) {
	u.t.Helper()
	for host := range u.hosts {
		waittest.For(u.t, "no "+code, func() error { return u.at(host).doctorIsContent(code, nil) })
	}
}

func TestPolicyChangesFromFilesHostByHost(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "many recreations on two hosts; in make test-all, see TestPolicySetOnOneHostAppliesOnAll in e2e/daemon")
	u := newSiteUser(t, twoHostSite(t))
	explain := func(port string) string { return "weft explain web " + overlayDB + ":" + port }
	awaitOverlay(t, u.hosts[0], "blue") // The hosts know each other afterwards.
	u.deploysOverlayProject(0, "80,81")
	u.deploysOverlayProject(1, "80,81")
	u.awaitsOutput(explain("81"), "web reaches")

	t.Log("the file changes on one host after the other")
	u.deploysOverlayProject(1, "80,82")
	u.awaitsOutput(explain("80"), "web reaches")
	u.awaitsOutput(explain("81"), "is on host host2", "(policy=closed on host2)", "both must allow `web -> db tcp 81`")
	u.awaitsOutput(explain("82"), "(policy=closed on this host)")
	u.at(1).awaitsOutput("weft doctor", "network shop: hosts apply different policies", "each host protects its own containers")
	u.deploysOverlayProject(0, "80,82")
	u.awaitsOutput(explain("82"), "web reaches")
	u.awaitsNoFinding("policies-differ")

	t.Log("explain sees a request that the other host drops, and its line opens that port")
	u.runs("docker exec -d web /probe dial -wait 1h tcp " + overlayDB + ":81")
	u.awaitsOutput("timeout 30 weft explain web "+overlayDB+" --live", "`allow web -> db tcp 81`", "`weft policy set shop FILE`")
	u.runs("weft policy show shop >shop.policy; echo 'allow web -> db tcp 81' >>shop.policy; weft policy set shop shop.policy")
	u.awaitsOutput(explain("81"), "web reaches")

	t.Log("the policy that was set overrides the files, visibly, until one command returns all hosts to them")
	for host := range u.hosts {
		u.at(host).awaitsOutput("weft status", "overrides that of a Compose file", "`weft policy forget shop`")
	}
	u.at(1).awaitsOutput(u.writesOverlayProject(1, "80"), "other hosts have a policy of `weft policy set`", "`weft policy forget shop`")
	u.pastes("weft policy forget shop")
	u.deploysOverlayProject(1, "80")
	u.deploysOverlayProject(0, "80")
	u.webReachesOnly("80", "81")
	u.awaitsNoFinding("policy-overridden")
	u.awaitsOutput(`echo 'policy=closed; allow web -> db tcp 80' | weft policy set shop - --dry-run`, "policy unchanged")

	t.Log("explain names a blocked tunnel")
	u.at(1).runs("iptables -I INPUT -p udp --dport 4793 -j DROP")
	u.awaitsOutput(explain("80"), "the tunnel to host host2", "open UDP port 4793")
	u.at(1).runs("iptables -D INPUT -p udp --dport 4793 -j DROP")

	t.Log("a script converges, also on an overlay that has had no policy")
	const create = "weft network create blue --overlay -o policy=closed -o 'allow=web -> db'"
	converges := func(u *siteUser) {
		out, err := u.tries(create)
		_, command, found := strings.Cut(out, "to change it")
		if err == nil || !found {
			t.Fatalf("%s: %v\n%s", create, err, out)
		}
		_, command, _ = strings.Cut(command, ": ")
		u.pastes(command)
		u.runs(create)
	}
	converges(u)
	u.runs("echo policy=open | weft policy set blue -")
	u.at(1).awaitsOutput(create, "other hosts have a policy of `weft policy set`")
	converges(u)
	u.at(1).awaitsOutput(create, "Created blue")
	u.awaitsOutput(create, "exists already; nothing was changed")

	t.Log("a network without a policy is refused beside one that has it in its options")
	u.runs("weft network create red --overlay -o policy=closed")
	u.at(1).awaitsOutput("weft network create red --overlay", "host host1 has it with a policy")
	u.at(1).awaitsOutput("weft network create red --overlay -o 'deny=* -> *'", "Created red", "It has another policy on host1.")
}
