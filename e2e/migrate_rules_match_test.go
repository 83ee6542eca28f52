//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// gappedProject has its addresses in the order first, web, db.
const gappedProject = `services:
  first: {image: %[1]q, container_name: first, profiles: [once]}
  web: {image: %[1]q, container_name: web, ports: ["8080:80"]}
  db: {image: %[1]q, container_name: db, hostname: db, ports: ["5432:80"], depends_on: [web]}
`

// ruledHost is a host on which web and db run with .3 and .4, because the network's first container has been removed.
type ruledHost struct {
	advisee
	network, flags string // flags select the network for weft migrate
}

func newRuledHost(t *testing.T, e *harness.Engine, flags string) ruledHost {
	t.Helper()
	h := ruledHost{newAdvisee(t, e), "shop_default", flags}
	if strings.Contains(flags, "--network") {
		h.network = "shared"
		h.types("docker network create shared")
		e.Run(t, "first", "--network", "shared")
		e.Run(t, "web", "--network", "shared", "-p", "8080:80")
		e.Run(t, "db", "--network", "shared", "-p", "5432:80")
	} else {
		h.write(t, "compose.yaml", fmt.Sprintf(gappedProject, harness.Image))
		h.types("compose --profile once up -d first && compose up -d")
	}
	h.types("docker rm -f first")
	t.Cleanup(func() {
		h.shell("iptables -F DOCKER-USER; nft delete table inet mine; nft delete table inet broken; nft delete table bridge broken")
	})
	return h
}

func (h ruledHost) addresses() string {
	h.t.Helper()
	return h.e.Address(h.t, "web", h.network) + " " + h.e.Address(h.t, "db", h.network)
}

// failsToMove runs a move during which a shell command breaks something, once.
func (h ruledHost) failsToMove(command string) string {
	h.t.Helper()
	h.composeProject = h.interfering(h.t, "mkdir interfered 2>/dev/null && "+command)
	defer h.types("rmdir interfered")
	return h.isRefused("weft migrate --wait 2s " + h.flags)
}

// dropOnWeft drops the packets of weft's usual bridges at a hook of netfilter.
func dropOnWeft(hook, condition string) string {
	return fmt.Sprintf(`nft 'table inet broken { chain guard { type filter hook %s priority 0; iifname "wfb*" %s drop; }; }'`, hook, condition)
}

// waysToMove has the flags of weft migrate for each way.
var waysToMove = []string{"", "--in-place", "--network shared"}

func eachWayToMove(t *testing.T, test func(*testing.T, ruledHost)) {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Allow(" -I FORWARD ", 0, 12*harness.HookMoves, "the engine inserts the rules of each network")
	e.LAN.Client.Serve(t, "tcp:80")
	serveDNS(t, e.LAN.Client, harness.NameServer)
	e.Net(t, "ip", "route", "add", harness.NameServer, "via", harness.Client4)
	for _, flags := range waysToMove {
		t.Run("migrate "+flags, func(t *testing.T) {
			if flags != "" {
				harness.OnlyNightly(t, "the other ways to move")
			}
			test(t, newRuledHost(t, e, flags))
		})
	}
}

// admitsOnlyWeb lets the LAN reach web by its address, and returns a check that nothing has changed.
func (h ruledHost) admitsOnlyWeb() (wantSame func(when string)) {
	h.t.Helper()
	before := h.addresses()
	h.types("iptables -I DOCKER-USER -i lan0 -m conntrack --ctstate NEW -j DROP")
	h.types("iptables -I DOCKER-USER -i lan0 -d " + h.e.Address(h.t, "web", h.network) + " -j RETURN")
	return func(when string) {
		h.t.Helper()
		if got := h.addresses(); got != before {
			h.t.Fatalf("%s: web and db have %s, want %s", when, got, before)
		}
		h.e.Sees(h.t, h.e.LAN.Client, harness.Host4+":8080", harness.Client4)
		wantDatabaseClosedToLAN(h.t, h.e)
	}
}

func (h ruledHost) undoesMove() {
	h.t.Helper()
	h.types("weft migrate --undo " + strings.TrimPrefix(h.flags, "--in-place"))
}

func TestRollbackKeepsTheAddressesAndTheBridgeThatRulesName(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a failed move under rules for an address and a bridge")
	eachWayToMove(t, func(t *testing.T, h ruledHost) {
		t.Helper()
		wantSame := h.admitsOnlyWeb()
		bridge := "br-" + h.e.Must(t, "network", "inspect", "-f", "{{.Id}}", h.network)[:12]
		if h.startedByCompose1(t) { // With a rule for the exact name, its projects do not move.
			bridge = "br-+"
		}
		h.types("iptables -I DOCKER-USER -i " + bridge + " -p udp --dport 9 -j DROP")
		const dropPings = `nft 'table inet broken { chain guard { type filter hook input priority 0; icmp type echo-request drop; }; }'`
		if h.flags == "--in-place" { // The repetition has only the journal to go by.
			killed := h
			killed.composeProject = h.interfering(t, killWeft)
			killed.shell("weft migrate --in-place")
			h.types(dropPings)
		}
		h.reads(h.failsToMove(dropPings), "no longer reaches its gateway", "!undoing failed")
		h.types("nft delete table inet broken")
		wantSame("after a rollback")
		h.reads(h.types("ip link show type bridge"), strings.TrimSuffix(bridge, "+"))
		if h.network == "shop_default" {
			h.reads(h.types("compose up -d"), "!Recreat")
			h.e.Dials(t, "web", "db", "db")
			wantSame("after the next up")
		}
	})
}

func TestInterruptedStopStartsTheProjectWithItsAddresses(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "an interrupted move under a rule for an address")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	h := newRuledHost(t, e, "")
	wantSame := h.admitsOnlyWeb()
	h.composeProject = h.intercepting(t, "'stop '*", "kill -INT $PPID")
	h.reads(h.isRefused("weft migrate"), "interrupted", "!stays stopped", "!undoing failed")
	wantSame("after the rollback")
}

func TestMigrateKeepsAllAddressesIfARuleNamesOne(t *testing.T) {
	t.Parallel()
	eachWayToMove(t, func(t *testing.T, h ruledHost) {
		t.Helper()
		wantSame := h.admitsOnlyWeb()
		h.reads(h.types("weft migrate "+h.flags), "keep their addresses", "!Changes:")
		wantSame("after the move")
		if !harness.Nightly(t.Name() + ": the way back") {
			return
		}
		h.undoesMove()
		wantSame("after --undo")
	})
}

func TestMigrateNamesTheBridgeSoThatRulesMatch(t *testing.T) {
	t.Parallel()
	eachWayToMove(t, func(t *testing.T, h ruledHost) {
		t.Helper()
		h.types(`nft 'table inet mine { chain forward { type filter hook forward priority 0; policy drop;
			ct state established,related accept; iifname { "docker0", "br-*" } accept; oifname "br-*" tcp dport 80 accept; }; }'`)
		h.reads(h.types("weft migrate "+h.flags), "gets the name br-", "!Changes:")
		h.e.Must(t, "exec", "db", "/probe", "dial", "tcp", harness.Client4+":80")
		h.e.Dials(t, "web", h.e.Address(t, "db", h.network), "db")
		h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8080", harness.Client4)
		for _, code := range []string{"firewall-closes", "rule-differs", "rule-bypassed"} {
			wantRemedy(t, h.e, code, "")
		}
		if harness.Nightly(t.Name() + ": the way back") {
			h.undoesMove()
			h.e.Must(t, "exec", "db", "/probe", "dial", "tcp", harness.Client4+":80")
		}
	})
}

func TestMigrateRollsBackIfContainersAreCutOff(t *testing.T) {
	t.Parallel()
	faults := map[string]string{
		"its gateway": dropOnWeft("input", "icmp type echo-request"),
		"(web|db) on": `nft 'table bridge broken { chain guard { type filter hook forward priority 0; policy drop; }; }'`,
	}
	reached := "each other, their gateway"
	if harness.Suite.Version.Major >= 26 { // Earlier engines do not say which DNS servers a container has.
		faults["the DNS server"] = dropOnWeft("forward", "")
		reached = "each other, the DNS server " + harness.NameServer + ", their gateway"
	}
	eachWayToMove(t, func(t *testing.T, h ruledHost) {
		t.Helper()
		for lost, command := range faults {
			if lost != "the DNS server" && !harness.Nightly(t.Name()+": "+lost) {
				continue
			}
			out := h.failsToMove(command)
			h.types("nft delete table inet broken || nft delete table bridge broken")
			h.e.Dials(t, "web", h.e.Address(t, "db", h.network), "db")
			if !regexp.MustCompile("no longer reaches " + lost).MatchString(out) {
				t.Errorf("want a lost path to %s, got:\n%s", lost, out)
			}
			if got := h.e.Must(t, "network", "inspect", "-f", "{{.Driver}}", h.network); got != "bridge" {
				t.Fatalf("the driver is %s after:\n%s", got, out)
			}
		}
		h.reads(h.types("weft migrate "+h.flags), "reach as before: "+reached)
	})
}

func TestMigrateLeavesNoBridgeOutsideFirewalldsZones(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a host with firewalld")
	e := newFirewalldHost(t)
	e.LAN.Client.Serve(t, "tcp:80")
	h := newRuledHost(t, e, "")
	h.types(`nft 'table inet mine { chain guard { type filter hook forward priority 0; oifname "br-*" tcp dport 80 drop; }; }'`)
	plan := h.isRefused("weft migrate")
	h.reads(plan, "outside firewalld's zone", "Opens:")
	for _, command := range printedRuleCommand.FindAllStringSubmatch(plan, -1) {
		h.types(command[1])
	}
	h.reads(h.types("weft migrate"), "!gets the name")
	wantDatabaseClosedToLAN(t, e)
	e.Must(t, "exec", "db", "/probe", "dial", "tcp", harness.Client4+":80")

	h.types("docker network create -o com.docker.network.bridge.name=shop0 named")
	h.reads(h.isRefused("weft migrate --network named"), "shop0 would be in no zone of firewalld")
	h.types("weft migrate --network named -o com.docker.network.bridge.name=")
}

// No probe covers a UDP port. Here, it is lost because the network gets another option than planned.
func TestMigrateRollsBackIfUDPPortClosesUnannounced(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a port that only the comparison after the move misses")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Allow(" -I FORWARD ", 0, 4*harness.HookMoves, "the engine inserts the rules of each network")
	h := ruledHost{advisee: newAdvisee(t, e)}
	h.write(t, "compose.yaml", fmt.Sprintf("services:\n  dns:\n    image: %q\n    ports: [5353:53/udp]\n", harness.Image))
	h.types("compose up -d")
	h.composeProject = h.misleadingCompose(t, `s/"masquerade_bridges"/"com.docker.network.bridge.host_binding_ipv4":"127.0.0.1",&/`)
	h.reads(h.isRefused("weft migrate --wait 2s"), "the move closed what was open", "uses Docker's bridge driver again")
}
