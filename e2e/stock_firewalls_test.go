//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const publishingProject = `services:
  web: {image: %q, ports: ["8080:80"]}
`

// stockRules adds the rules of a program to a host on which Docker runs.
type stockRules func(*testing.T, *harness.Engine)

// TestStockFirewallsRaiseNoAlarm moves a project on ordinary hosts. In make test-all, the programs share two hosts.
// Each also has a host of its own, because one program's rules could hide an alarm about another's.
func TestStockFirewallsRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	t.Run("all but firewalld", func(t *testing.T) {
		t.Parallel()
		e := newStockHost(t, bootWithUFW, addFail2banIptables, addFail2banDockerUser, addFail2banNftables, addCrowdSec, addLibvirt, addK3s, addSwarmIngress)
		typeManualsRules(t, e, "tables ", "nft ", "ufw ")
		startTailscale(t, e).wantNoAlarmInEitherOrder(t)
	})
	t.Run("firewalld", func(t *testing.T) {
		t.Parallel()
		wantNoAlarm(t, newFirewalldHost(t), "shop", func() {})
	})
	t.Run("firewalld with the manual's rules", func(t *testing.T) {
		harness.OnlyNightly(t, "another host with firewalld")
		t.Parallel()
		e := newFirewalldHost(t)
		typeManualsRules(t, e, "firewall-cmd")
		startTailscale(t, e).wantNoAlarmInEitherOrder(t)
	})
	t.Run("Docker's nftables backend", func(t *testing.T) {
		harness.OnlyNightly(t, "another engine")
		if harness.Suite.Version.Major < 29 {
			harness.Note("left to ENGINE=29: %s", t.Name())
			t.Skip("earlier engines have no nftables backend")
		}
		t.Parallel()
		e := harness.NewEngineWith(t, map[string]any{"firewall-backend": "nftables"}, func(e *harness.Engine) {
			e.Net(t, "sysctl", "-w", "net.ipv4.ip_forward=1") // This backend does not turn it on.
		})
		e.InstallPlugin(t)
		addFail2banNftables(t, e)
		wantNoAlarm(t, e, "shop", func() {})
	})
	t.Run("the manual's rules", func(t *testing.T) {
		harness.OnlyNightly(t, "on a host of their own")
		t.Parallel()
		e := newStockHost(t)
		typeManualsRules(t, e, "tables ", "nft ")
		startTailscale(t, e).wantNoAlarmInEitherOrder(t)
	})
	t.Run("Tailscale", func(t *testing.T) {
		harness.OnlyNightly(t, "on a host of its own")
		t.Parallel()
		startTailscale(t, newStockHost(t)).wantNoAlarmInEitherOrder(t)
	})
	for name, add := range map[string]stockRules{
		"ufw":                     bootWithUFW,
		"fail2ban in INPUT":       addFail2banIptables,
		"fail2ban in DOCKER-USER": addFail2banDockerUser,
		"fail2ban with nftables":  addFail2banNftables,
		"CrowdSec":                addCrowdSec,
		"k3s":                     addK3s,
		"libvirt":                 addLibvirt,
		"swarm":                   addSwarmIngress,
	} {
		t.Run(name, func(t *testing.T) {
			harness.OnlyNightly(t, "on a host of its own")
			t.Parallel()
			wantNoAlarm(t, newStockHost(t, add), "shop", func() {})
		})
	}
}

func newStockHost(t *testing.T, programs ...stockRules) *harness.Engine {
	t.Helper()
	e := harness.NewEngine(t, nil)
	for _, add := range programs {
		add(t, e)
	}
	e.InstallPlugin(t)
	return e
}

// newFirewalldHost starts firewalld before Docker, which then adds its zone and its policy.
func newFirewalldHost(t *testing.T) *harness.Engine {
	t.Helper()
	e := harness.NewEngineWith(t, nil, func(e *harness.Engine) { bootWithFirewalld(t, e) })
	e.InstallPlugin(t)
	return e
}

// wantNoAlarm starts a project and moves it. It calls arrange before each look at the host's rules.
func wantNoAlarm(t *testing.T, e *harness.Engine, project string, arrange func()) {
	t.Helper()
	e.Allow(" -I FORWARD ", 0, harness.HookMoves, "the engine inserts the rules of the project's network")
	p := runningProject(t, e, project, publishingProject)
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)

	arrange()
	out, err := p.try(harness.Suite.Weft, "migrate", "--yes")
	if err != nil || strings.Contains(out, "not read") {
		t.Fatalf("got %v:\n%s", err, out)
	}
	for _, line := range differenceLine.FindAllString(out, -1) {
		t.Errorf("false alarm: %s", line)
	}
	p.requireOnWeft(t, project+"_default")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)

	arrange()
	for code, remedy := range doctorRemedies(t, e) {
		if strings.HasPrefix(code, "rule-") {
			t.Errorf("weft doctor reports %s, with the remedy: %s", code, remedy)
		}
	}
}

func (h tailscaleHost) wantNoAlarmInEitherOrder(t *testing.T) {
	t.Helper()
	for order, project := range map[chainOrder]string{aboveDocker: "above", belowDocker: "below"} {
		t.Run(string(order), func(t *testing.T) {
			wantNoAlarm(t, h.Engine, project, func() { h.placeChains(t, order) })
		})
	}
}

// debianNftables is the table of Debian's /etc/nftables.conf.
const debianNftables = `table inet filter {
	chain input { type filter hook input priority filter; }
	chain forward { type filter hook forward priority filter; }
	chain output { type filter hook output priority filter; }
}`

// typeManualsRules adds what the manual's rules refer to, and types those that contain one of the programs' names.
func typeManualsRules(t *testing.T, e *harness.Engine, programs ...string) {
	t.Helper()
	e.Net(t, "ip", "link", "add", "eth0", "up", "type", "veth", "peer", "name", "eth1")
	e.Net(t, "nft", debianNftables)
	for _, program := range programs {
		for _, rule := range printedRulesWith(t, program) {
			if !strings.Contains(rule, ruleAgainstTailnet) { // That rule does close a path once the project has moved.
				typeRule(t, e, rule)
			}
		}
	}
}

// stockFile returns the stored rules of a program.
func stockFile(t *testing.T, name string) string {
	t.Helper()
	rules, err := os.ReadFile("testdata/stock-rules/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(rules)
}

// loadRules passes rules to a command's input.
func loadRules(t *testing.T, e *harness.Engine, rules string, command ...string) {
	t.Helper()
	c := e.InNet(command...)
	c.Stdin = strings.NewReader(rules)
	if _, err := harness.Output(c); err != nil {
		t.Fatal(err)
	}
}

// loadIptables adds the rules of a program in both IP families.
func loadIptables(t *testing.T, e *harness.Engine, name string) {
	t.Helper()
	loadRules(t, e, stockFile(t, name+".v4"), "iptables-restore", "--noflush")
	loadRules(t, e, stockFile(t, name+".v6"), "ip6tables-restore", "--noflush")
}

func addFail2banIptables(t *testing.T, e *harness.Engine) {
	t.Helper()
	loadIptables(t, e, "fail2ban-input")
}

func addFail2banDockerUser(t *testing.T, e *harness.Engine) {
	t.Helper()
	loadRules(t, e, stockFile(t, "fail2ban-docker-user.v4"), "iptables-restore", "--noflush")
	if harness.Suite.Version.Major >= 27 { // Earlier engines have no DOCKER-USER in ip6tables.
		loadRules(t, e, stockFile(t, "fail2ban-docker-user.v6"), "ip6tables-restore", "--noflush")
	}
}

func addFail2banNftables(t *testing.T, e *harness.Engine) {
	t.Helper()
	loadRules(t, e, stockFile(t, "fail2ban.nft"), "nft", "-f", "-")
}

func addCrowdSec(t *testing.T, e *harness.Engine) {
	t.Helper()
	loadRules(t, e, stockFile(t, "crowdsec.nft"), "nft", "-f", "-")
}

// TestCrowdSecWithIPSetRaisesNoAlarm moves a shared network, because the file system with Compose has no ipset.
func TestCrowdSecWithIPSetRaisesNoAlarm(t *testing.T) {
	harness.OnlyNightly(t, "in make test-all, see TestStockFirewallsRaiseNoAlarm")
	t.Parallel()
	e := newStockHost(t)
	e.Allow(" -I FORWARD ", 0, harness.HookMoves, "the engine inserts the rules of the network")
	e.Net(t, "sh", "-ec", "ipset create crowdsec-blacklists-0 hash:net timeout 14400; ipset add crowdsec-blacklists-0 203.0.113.66")
	loadRules(t, e, stockFile(t, "crowdsec.v4"), "iptables-restore", "--noflush")
	e.Must(t, "network", "create", "shared")
	e.Run(t, "web", "--network", "shared", "-p", "8080:80")
	if out, err := e.AsUser(harness.Suite.Weft, "migrate", "--network", "shared", "--yes"); err != nil {
		t.Fatalf("got %v:\n%s", err, out)
	}
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)
	if findings := ruleFindings(t, e, harness.Suite.Weft); len(findings) > 0 {
		t.Errorf("doctor reports %+v", findings)
	}
}

// addLibvirt adds the bridge and the rules of libvirt's network "default".
func addLibvirt(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Net(t, "sh", "-ec", "ip link add virbr0 up type bridge; ip address add 192.168.122.1/24 dev virbr0")
	loadIptables(t, e, "libvirt")
}

// addSwarmIngress creates a swarm, and adds the rules of a service's published port. Docker itself adds them only if
// the kernel has IPVS.
func addSwarmIngress(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.InitSwarm(t)
	waittest.For(t, "the ingress network's way out", func() error {
		_, err := e.Docker("network", "inspect", "docker_gwbridge")
		return err
	})
	rules := stockFile(t, "swarm-ingress.v4")
	if harness.Suite.Version.Major < 28 {
		rules = strings.Replace(rules, "DOCKER-FORWARD", "FORWARD", 1)
	}
	loadRules(t, e, rules, "iptables-restore", "--noflush")
}

// TestSwarmIngressRaisesNoAlarm has a real service, and also checks the stored copy of its rules.
func TestSwarmIngressRaisesNoAlarm(t *testing.T) {
	harness.OnlyNightly(t, "in make test-all, see TestStockFirewallsRaiseNoAlarm")
	onlyWithCurrentDrivers(t)
	if _, err := os.Stat("/proc/net/ip_vs"); err != nil {
		netnstest.Lacks(t, "IPVS", err)
	}
	t.Parallel()
	e := newStockHost(t)
	e.InitSwarm(t)
	e.Must(t, "swarm", "update", "--dispatcher-heartbeat", "1m") // an emulated node may miss shorter ones
	e.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "site", "--publish", "9090:80", harness.Image)
	var stored []string
	for line := range strings.Lines(stockFile(t, "swarm-ingress.v4")) {
		if strings.HasPrefix(line, "-") {
			stored = append(stored, strings.Replace(line, "-I ", "-A ", 1))
		}
	}
	await(t, func() string { return e.Net(t, "iptables-save") }, stored...)
	wantNoAlarm(t, e, "shop", func() {})
}
