//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const mailProject = `services:
  db: {image: %q, container_name: db, ports: ["5432:80"]}
networks:
  default: {ipam: {config: [{subnet: 10.77.1.0/24}]}}
`

var printedRuleCommand = regexp.MustCompile(`(?m)type as root:\s+(.*)$`)

// TestMigrateKeepsTheHostsRulesInEffect moves a project under rules that do not name its bridge, and types what weft
// prints. The test with generated rules has many more, but no project.
func TestMigrateKeepsTheHostsRulesInEffect(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Allow(" -I FORWARD ", 0, 4*harness.HookMoves, "the engine inserts the rules of each project's network")
	e.LAN.Client.Serve(t, "tcp:80")
	db := harness.Container{Engine: e, Name: "db"}
	wantSource := func(t *testing.T, want string) {
		t.Helper()
		if got := db.SourceSeenBy(harness.Client4 + ":80"); got != want {
			t.Errorf("the server sees %s, want %s", got, want)
		}
	}
	// start returns a running project, on a host that has some rules until the test ends.
	start := func(t *testing.T, rules ...string) advisee {
		t.Helper()
		u := newAdvisee(t, e)
		u.write(t, "compose.yaml", fmt.Sprintf(mailProject, harness.Image))
		u.types("compose up -d")
		for _, rule := range rules {
			u.types(rule)
			t.Cleanup(func() { u.shell(strings.Replace(rule, " -I ", " -D ", 1)) }) // A remedy may have replaced it.
		}
		t.Cleanup(func() { u.types("iptables -F DOCKER-USER") })
		return u
	}
	followPlan := func(t *testing.T, u advisee, wantLines int) {
		t.Helper()
		plan := u.isRefused("weft migrate")
		commands := printedRuleCommand.FindAllStringSubmatch(plan, -1)
		if strings.Count(plan, "\nOpens: ") != wantLines || len(commands) != wantLines {
			t.Fatalf("want %d lines Opens: with a command, got:\n%s", wantLines, plan)
		}
		for _, command := range commands {
			u.types(command[1])
		}
		u.migrateUnchanged(t)
		if findings := ruleFindings(t, e, harness.Suite.Weft); len(findings) > 0 {
			t.Errorf("doctor reports %+v", findings)
		}
	}

	t.Run("DROP in the chain DOCKER", func(t *testing.T) {
		u := start(t, "iptables -I DOCKER -i lan0 ! -s 198.51.100.9 -j DROP")
		wantDatabaseClosedToLAN(t, e)
		followPlan(t, u, 1)
		wantDatabaseClosedToLAN(t, e)
		wantSource(t, harness.Host4) // The copy of the rule spares the replies.

		u.types("iptables -F DOCKER-USER") // as on a host that has moved with an earlier release
		e.Sees(t, e.LAN.Client, harness.Host4+":5432", harness.Client4)
		u.types(printedRuleCommand.FindStringSubmatch(doctorRemedies(t, e)["rule-bypassed"])[1])
		wantDatabaseClosedToLAN(t, e)
	})

	t.Run("SNAT", func(t *testing.T) {
		u := start(t, "iptables -t nat -I POSTROUTING -s 10.77.1.0/24 -o lan0 -j SNAT --to-source "+harness.Second4)
		wantSource(t, harness.Second4)
		if plan := u.types("weft migrate"); !strings.Contains(plan, "gets host_ipv4="+harness.Second4+" in place of the rule") {
			t.Errorf("the plan does not name the option:\n%s", plan)
		}
		wantSource(t, harness.Second4)
		wantRemedy(t, e, "rule-differs", "")
	})

	t.Run("SNAT for a network that is weft's already", func(t *testing.T) {
		harness.OnlyNightly(t, "doctor's remedy by weft network update")
		u := newAdvisee(t, e)
		e.WeftNetwork(t, "mail", "--subnet", "10.77.2.0/24")
		e.Run(t, "db", "--network", "mail")
		u.types("iptables -t nat -I POSTROUTING -s 10.77.2.0/24 -o lan0 -j SNAT --to-source " + harness.Second4)
		wantSource(t, harness.Host4)
		u.types(doctorRemedies(t, e)["rule-differs"] + " --yes")
		wantSource(t, harness.Second4)
		wantRemedy(t, e, "rule-differs", "")
	})

	t.Run("a mark without a mask, and no NAT towards a site", func(t *testing.T) {
		harness.OnlyNightly(t, "the generated test types these remedies too")
		u := start(t,
			"iptables -t mangle -I PREROUTING -i lan0 -p tcp --dport 5432 -j MARK --set-mark 1",
			"iptables -I DOCKER-USER -m mark --mark 1 -j DROP",
			"iptables -t nat -I POSTROUTING -d "+harness.Client4+" -j ACCEPT")
		wantDatabaseClosedToLAN(t, e)
		followPlan(t, u, 2)
		wantDatabaseClosedToLAN(t, e)
		wantSource(t, e.Address(t, "db", "shop_default"))
	})
}
