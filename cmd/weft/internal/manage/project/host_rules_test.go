package project

import (
	"fmt"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/engine"
)

// replicaAt returns a container of the project shop. Without an address, it does not run.
func replicaAt(t *testing.T, service string, number int, address string) engine.Container {
	t.Helper()
	c := mustContainer(t, fmt.Sprintf(`
Name: shop-%[1]s-%[2]d
Id: id-%[1]s-%[2]d
Config:
  Labels:
    com.docker.compose.project: shop
    com.docker.compose.service: %[1]s
    com.docker.compose.oneoff: "False"
    com.docker.compose.container-number: "%[2]d"
NetworkSettings: {Networks: {shop_default: {IPAddress: %[3]q}}}`, service, number, address))
	return c
}

func TestServicesKeepTheirAddressesIfARuleNamesOne(t *testing.T) {
	const webAndDB = "db:\n    networks:\n      default:\n        ipv4_address: 172.18.0.4\n" +
		"  web:\n    networks:\n      default:\n        ipv4_address: 172.18.0.3\n"
	for condition, want := range map[string][]string{
		"-d 172.18.0.3/32": {webAndDB, "subnet: 172.18.0.0/16", "keep their addresses", "!stops", "!Opens"},
		"-d 172.18.0.2/32": {webAndDB, "!stops", "!Opens"}, // A container would get the free address.
		"-d 172.18.0.0/30": {webAndDB, "!stops", "!Opens"},
		"-m iprange --dst-range 172.18.0.2-172.18.0.3": {webAndDB, "!stops", "!Opens"},
		"-d 172.18.0.0/16": {"!ipv4_address"},
		"-d 172.18.0.1/32": {"!ipv4_address"},
		"-d 172.19.0.3/32": {"!ipv4_address"},
	} {
		p := livePlan(t, "services: {web: {}, db: {}}", nil)
		p.containers = []engine.Container{replicaAt(t, "web", 1, "172.18.0.3"), replicaAt(t, "db", 1, "172.18.0.4")}
		p.rules.List = iptablesRules("-A DOCKER-USER " + condition + " -j ACCEPT")
		wantPlanned(t, p, want...)
	}
}

// A rollback and --undo fix the addresses in the containers, but not in the files.
func TestSecondMoveKeepsTheAddressesThatTheWayBackHasFixed(t *testing.T) {
	p := livePlan(t, "services: {web: {}}", nil)
	web := replicaAt(t, "web", 1, "172.18.0.3")
	web.Endpoints[0].IPAMConfig.IPv4Address = "172.18.0.3"
	p.containers = []engine.Container{web}
	p.rules.List = iptablesRules("-A DOCKER-USER -d 172.18.0.3/32 -j DROP")
	wantPlanned(t, p, "ipv4_address: 172.18.0.3", "keep their addresses", "!Opens")
}

func TestJobGetsAnAddressThatNobodyNeeds(t *testing.T) {
	p := livePlan(t, "services: {web: {}, job: {}, idle: {networks: {default: {ipv4_address: 172.18.0.4}}}}", nil)
	p.containers = []engine.Container{replicaAt(t, "job", 1, ""), replicaAt(t, "web", 1, "172.18.0.3")}
	p.rules.List = iptablesRules("-A DOCKER-USER -d 172.18.0.2/32 -j ACCEPT")
	wantPlanned(t, p, "job:\n    networks:\n      default:\n        ipv4_address: 172.18.0.5\n", "!idle")
}

func TestReplicasUnderARuleForAnAddressNeedConsent(t *testing.T) {
	p := livePlan(t, "services: {web: {}}", nil)
	p.containers = []engine.Container{replicaAt(t, "web", 1, "172.18.0.3"), replicaAt(t, "web", 2, "172.18.0.4")}
	p.rules.List = iptablesRules("-A DOCKER-USER -d 172.18.0.3/32 -j ACCEPT")
	wantPlanned(t, p, "Opens: another container of shop_default may get an address", "make each replica of web a service", "!ipv4_address: ")
}

func TestBridgeGetsANameThatTheRulesMatch(t *testing.T) {
	const named, unnamed = "bridge.name: br-0123456789ab", "!bridge.name:"
	for rules, want := range map[string][]string{
		"-i br-+ -j ACCEPT":                                   {named, "!stops"},
		"! -o br-+ -j DROP":                                   {named, "!stops"},
		"-o br-0123456789ab -j MINE":                          {named, "!stops"},
		"-i br-lan -j ACCEPT":                                 {unnamed},
		"-o wfb+ -j DROP":                                     {unnamed, "!cannot"},
		"-i br-+ -j ACCEPT\n-A INPUT -i wfb+ -j ACCEPT":       {unnamed, "!cannot"},
		"-i br-+ -j ACCEPT\n-A FORWARD -i wfb+ -j ACCEPT":     {named, "!stops"},
		"-i br-+ -j ACCEPT\n-A DOCKER-USER -o wfb+ -j DROP":   {unnamed, "would escape the rule `iptables -A DOCKER-USER -o wfb+ -j DROP`"},
		"-i br-+ -j ACCEPT\n-A DOCKER-USER ! -o lo -j ACCEPT": {named},
	} {
		p := livePlan(t, plainProject, nil)
		p.rules.List = iptablesRules("-A INPUT " + rules)
		wantPlanned(t, p, want...)
	}
}

func TestBridgeOfAProjectThatIsDownGetsANameThatTheRulesMatch(t *testing.T) {
	p := livePlan(t, plainProject, nil)
	p.networks = nil
	p.rules.List = iptablesRules("-A INPUT -i br-+ -j ACCEPT")
	wantPlanned(t, p, "bridge.name: br-", "!bridge.name: br-\n", "!stops")
}

func TestBridgeStaysInFirewalldsZone(t *testing.T) {
	p := livePlan(t, plainProject, nil)
	p.rules.List = iptablesRules("-A DOCKER-USER -o br-+ -j DROP")
	p.rules.Nftables = []hostrules.NftablesListing{{Table: "inet firewalld"}}
	wantPlanned(t, p, "!bridge.name:", "outside firewalld's zone", "Opens:")
}

func TestCompose1KeepsNoBridgeNameThatARollbackWouldLose(t *testing.T) {
	for bridge, want := range (texts{"br-+": "bridge.name: br-", "br-0123456789ab": "Opens:"}) {
		p := livePlan(t, plainProject, nil)
		p.compose.v1 = true
		p.rules.List = iptablesRules("-A DOCKER-USER -o " + bridge + " -j DROP")
		wantPlanned(t, p, want)
	}
}

func TestLostRuleNamesTheContainerFirst(t *testing.T) {
	for target, want := range (texts{"DROP": "Opens: shop-web-2 may reach", "ACCEPT": "Closes: shop-web-2 may no longer reach"}) {
		p := livePlan(t, "services: {web: {}, db: {}}", nil)
		p.containers = []engine.Container{replicaAt(t, "web", 1, "172.18.0.2"), replicaAt(t, "web", 2, "172.18.0.3"), replicaAt(t, "db", 1, "172.18.0.4")}
		p.rules.List = iptablesRules("-A DOCKER-USER -d 172.18.0.3/32 -j " + target)
		wantPlanned(t, p, want)
	}
}

func TestKeptAddressesAreNotSaidToChange(t *testing.T) {
	for address, want := range (texts{"172.18.0.3": "Host ports", "172.19.0.3": "Addresses and host ports"}) {
		p := livePlan(t, "services: {web: {}}", nil)
		p.containers = []engine.Container{replicaAt(t, "web", 1, "172.18.0.3")}
		p.rules.List = iptablesRules("-A DOCKER-USER -d " + address + "/32 -j DROP")
		wantPlanned(t, p)
		wantLastLine(t, []string{p.unsetValues()}, want)
	}
}

// iptablesRules parses the lines of iptables-save.
func iptablesRules(saved string) []hostrules.Rule {
	return hostrules.ParseIptables(hostrules.IptablesListing{Program: "iptables", Text: saved})
}
