package project

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// livePlan returns the plan of a project whose default network exists, beside the external network proxy.
func livePlan(t *testing.T, project string, options texts) *Plan {
	t.Helper()
	n := compare.Network{ID: "0123456789abcdef", Name: "shop_default", Driver: "bridge", Options: options, Labels: texts{labelPrefix + "project": "shop"}}
	n.IPAM.Config = []compare.Pool{{Subnet: "172.18.0.0/16", Gateway: "172.18.0.1"}}
	networks := compare.Networks{"shop_default": n, "proxy": {Driver: "bridge"}}
	return &Plan{options: Options{Driver: "weft"}, config: mustConfig(t, "name: shop\n"+project), networks: networks, mover: new(move.Plan)}
}

// wantPlanned checks the override, the notes and the error of a plan. A text that begins with ! must be absent.
func wantPlanned(t *testing.T, p *Plan, want ...string) {
	t.Helper()
	err := p.chooseNetworks(t.Context(), p.networks)
	if err == nil {
		err = p.predictChanges(t.Context())
	}
	got := fmt.Sprintln(p.newText, strings.Join(p.notes, "\n"), err)
	for _, text := range want {
		if word, absent := strings.CutPrefix(text, "!"); strings.Contains(got, word) == absent {
			t.Errorf("want %q in:\n%s", text, got)
		}
	}
}

const plainProject = "services: {web: {ports: [{published: 80}]}}\n"

func TestOptionsComeFromTheLiveNetwork(t *testing.T) {
	live := texts{plugin.OptionHostBinding: "127.0.0.1", plugin.OptionEnableIPv6: "false", plugin.OptionPrefix + "typo": "1"}
	wantPlanned(t, livePlan(t, plainProject, live), "host_binding_ipv4: 127.0.0.1", "!ipv6", "!typo", "!Opens", "!Changes", "!subnet:", "may change: 172.18.0.0/16")

	edited := plainProject + "networks: {default: {driver_opts: {" + plugin.OptionICC + ": 'true'}}}"
	wantPlanned(t, livePlan(t, edited, texts{plugin.OptionICC: "false"}), "Opens: shop_default has enable_icc=true instead of false")
}

func TestEngineSettingsCountWhileProjectIsDown(t *testing.T) {
	p := livePlan(t, plainProject, nil)
	p.networks = nil
	p.options.Engine.NetworkOptions = map[string]map[string]string{"bridge": {plugin.OptionICC: "false"}, "weft": {plugin.OptionGateway4: "nat-unprotected"}}
	p.options.Engine.IPTables.Off = true
	wantPlanned(t, p, `enable_icc: "false"`, "Opens: shop_default has gateway_mode_ipv4=nat-unprotected", "Opens: shop_default does not follow Docker's iptables=false")
}

func TestUndoNamesOpeningsButIsNotRefused(t *testing.T) {
	p := livePlan(t, plainProject, texts{"policy": "closed"})
	n := p.networks["shop_default"]
	n.Driver = "weft"
	p.networks["shop_default"] = n
	p.options = Options{Undo: true}
	wantPlanned(t, p, "Opens: shop_default loses policy=closed")
	if p.NeedsConsent() {
		t.Error("the way back is refused")
	}
}

func TestEngineEgressIsChosenOnlyWhereItHelpsWithoutLoss(t *testing.T) {
	const label = "labels: {traefik.enable: 'true'}"
	const networks = "\nnetworks: {proxy: {name: proxy, external: true}, six: {enable_ipv6: true}, lan: {driver: macvlan, driver_opts: {parent: eth0}}}"
	for services, want := range map[string][]string{
		"web: {" + label + "}, db: {networks: {back: null}}":                        {"shop_default gets egress=engine", "!shop_back gets", "!Changes"},
		"web: {" + label + ", networks: {default: null, proxy: null}}":              {"!egress", "!Tell the proxy"},
		"web: {" + label + ", networks: {default: null, lan: null}}":                {"!egress", "Tell the proxy"},
		"web: {labels: {traefik.http.services.web.loadbalancer.server.port: '80'}}": {"!egress"},
		"web: {" + label + ", networks: {six: null}}":                               {"would lose IPv6"},
		"web: {" + label + "}, vpn: {cap_add: [NET_ADMIN]}":                         {"would lose the default route of vpn"},
		"web: {" + label + "}, hub: {networks: {default: null, lan: null}}":         {"would lose the default route of hub"},
		"web: {" + label + "}, app: {networks: {default: null, rear: null}}":        {"Changes: the default route of app leads through shop_rear"},
	} {
		wantPlanned(t, livePlan(t, "services: {"+services+"}"+networks, nil), want...)
	}
	p := livePlan(t, plainProject, texts{plugin.OptionMasquerade: "false", plugin.OptionMTU: "1300"})
	p.options.Egress = "engine"
	wantPlanned(t, p, "Opens: shop_default loses enable_ip_masquerade=false, mtu=1300")
}

func TestSubnetStaysIfServiceNamesIt(t *testing.T) {
	p := livePlan(t, plainProject, nil)
	p.containers = []engine.Container{mustContainer(t, "HostConfig: {ExtraHosts: ['db:172.18.0.1']}")}
	wantPlanned(t, p, "subnet: 172.18.0.0/16", "!Present subnets")
}

func TestMacvlanWithoutGatewayGetsNone(t *testing.T) {
	p := livePlan(t, "services: {web: {networks: {lan: null}}}\nnetworks: {lan: {driver: macvlan, driver_opts: {parent: eth0}}}", nil)
	p.containers = []engine.Container{mustContainer(t, "NetworkSettings: {Networks: {shop_lan: {EndpointID: a}}}")}
	wantPlanned(t, p, "egress: none", "!Changes")
}

func TestIptablesRulesThatStopMatchingAreNamed(t *testing.T) {
	const ofDocker = `*raw
-A PREROUTING -d 172.18.0.2/32 ! -i br-0123456789ab -j DROP
*filter
-A DOCKER ! -i br-0123456789ab -o br-0123456789ab -j DROP
-A FORWARD -i br-0123456789ab -o br-0123456789ab -j DROP
-A FORWARD -o br-0123456789ab -j DOCKER
-A POSTROUTING -s 172.18.0.0/16 ! -o br-0123456789ab -j MASQUERADE
-A DOCKER-USER `
	for rules, want := range map[string][]string{
		"-j RETURN":                                                           {"!rule", "!subnet:"},
		"-i eth0 -d 172.16.0.0/12 -j DROP":                                    {"!rule", "!subnet:"},
		"-d 172.18.0.0/16 -j DROP":                                            {"!stops", "subnet: 172.18.0.0/16"},
		"-d 172.18.0.1/32 -j DROP":                                            {"!stops"},
		"-d 172.18.0.2/32 -j DROP":                                            {"Opens: the containers of shop_default may reach", "because the rule"},
		"-j RETURN\n-A DOCKER -d 172.18.0.2/32 -j DROP":                       {"Opens:", "because the rule `iptables -A DOCKER -d"},
		"-m iprange --dst-range 172.18.0.2-172.18.0.9 -j DROP":                {"Opens:"},
		`-m comment --comment "not 172.18.0.2" -j DROP`:                       {"!rule"},
		"-i br-+ ! -o br-+ -j DROP\n-A DOCKER-USER -i wfb+ ! -o wfb+ -j DROP": {"!rule"},
		"-i eth0 -o br-+ -j DROP\n-A DOCKER-USER -i eth1 -o wfb+ -j DROP":     {"Opens:"},
	} {
		p := livePlan(t, plainProject, nil)
		p.rules.List = iptablesRules(ofDocker + rules)
		wantPlanned(t, p, want...)
	}
}

func TestNftablesRulesThatStopMatchingAreNamed(t *testing.T) {
	for line, want := range (texts{
		`oifname { "br-*", "wfb*" } drop`:             "!rule",
		`iifname "wfb*" oifname "br-*" drop`:          "Opens:",
		`ip daddr != { 10.0.0.1, 172.18.0.2 } accept`: "Opens:",
		`ip daddr 172.18.0.2 accept`:                  "Closes:",
		`elements = { 10.0.0.1, 172.18.0.2 }`:         "Opens:",
	}) {
		p := livePlan(t, plainProject, nil)
		p.rules.List = hostrules.ParseNftables("ip filter", "chain DOCKER {\nip daddr 172.18.0.2 drop\n}\nchain mine {\n"+line, "\n:DOCKER - [0:0]")
		wantPlanned(t, p, want)
	}
}

func TestEngineEgressDoesNotEscapeFirewallRules(t *testing.T) {
	for _, condition := range []string{"-d 172.18.0.0/16", "-d 172.16.0.0/12"} {
		p := livePlan(t, "services: {web: {image: traefik}}", nil)
		bridge := compare.Network{Driver: "bridge"}
		bridge.IPAM.Config = []compare.Pool{{Subnet: "192.168.0.0/20"}}
		p.networks[compare.GatewayBridge] = bridge
		p.rules.List = iptablesRules("-A DOCKER-USER " + condition + " -j DROP")
		wantPlanned(t, p, "would lose the firewall rules")
	}
}

func TestJournalWithoutBaselineIsFinishedWithAWarning(t *testing.T) {
	p := livePlan(t, plainProject, nil)
	if err := json.Unmarshal([]byte(`{"running":["web-1"],"probes":null,"mounts":{},"newOverride":true}`), &p.earlier); err != nil {
		t.Fatal(err)
	}
	p.files.text = withHeader("")
	wantPlanned(t, p, "did not record what was closed", "<nil>")
}

func TestMacvlanGetsHostAccessFromTheFileOrAHint(t *testing.T) {
	for option, want := range map[string][]string{
		"":                       {"shop_lan does not let this host", "!Opens"},
		", host_access: 'false'": {"!does not let this host", "!Opens"},
		", host_access: 'true'":  {"!does not let this host", "Opens: shop_lan has host_access=true", "<nil>"},
	} {
		p := livePlan(t, "services: {web: {networks: {lan: null}}}\nnetworks: {lan: {driver: macvlan, driver_opts: {parent: eth0"+option+"}}}", nil)
		p.networks["shop_lan"] = compare.Network{ID: "1", Driver: "macvlan", Options: texts{"parent": "eth0"}, Labels: texts{labelPrefix + "project": "shop"}}
		wantPlanned(t, p, want...)
	}
}

func TestRuleInDockersChainOpensThePortsOfAProjectThatIsDown(t *testing.T) {
	const saved = "*filter\n:FORWARD DROP [0:0]\n:DOCKER - [0:0]\n:DOCKER-USER - [0:0]\n" +
		"-A FORWARD -j DOCKER-USER\n-A DOCKER -p udp -m udp --dport 53 -j DROP\n"
	for ports, want := range (texts{
		"{published: 5353, target: 53, protocol: udp}":                     "Opens: strangers would reach web at port 5353/udp, because the rule `iptables -A DOCKER -p udp",
		"'5350-5359:50-59/udp'":                                            "web at port 5353/udp, because",
		"{published: 5353, target: 53, protocol: tcp}":                     "!rule",
		"{host_ip: 127.0.0.1, published: 5353, target: 53, protocol: udp}": "!rule",
	}) {
		p := livePlan(t, "services: {web: {ports: ["+ports+"]}}", nil)
		p.networks = nil
		p.rules.Iptables = []hostrules.IptablesListing{{Program: "iptables", Text: saved}}
		wantPlanned(t, p, want)
	}
}

func TestOnlyMoveThatChangesNoPathNeedsNoConsent(t *testing.T) {
	const asRoot = "that needs root"
	for name, c := range map[string]struct {
		arrange func(*Plan)
		want    string
	}{
		"no rule":            {func(*Plan) {}, ""},
		"unread rules":       {func(p *Plan) { p.rules.Unread = asRoot }, "Unchecked: any port may open or close"},
		"hidden rules":       {func(p *Plan) { p.rules.Hidden = "the program nft is not installed" }, "Unchecked: any port may open or close"},
		"rootless Docker":    {func(p *Plan) { p.rules.Unread, p.options.Engine.Rootless = asRoot, true }, ""},
		"a path that closes": {func(p *Plan) { p.options.Engine.AllowDirectRouting = true }, "Closes: shop_default does not follow"},
	} {
		p := livePlan(t, plainProject, nil)
		c.arrange(p)
		wantPlanned(t, p, c.want)
		if p.NeedsConsent() != (c.want != "") {
			t.Errorf("%s: needs consent: %t, with %q", name, p.NeedsConsent(), p.notes)
		}
		if p.options.Undo = true; p.NeedsConsent() {
			t.Errorf("%s: the way back is refused", name)
		}
	}
}

func TestUnreadFirewallIsNotSaidToLackDockersRules(t *testing.T) {
	for name, c := range map[string]struct {
		unread   string
		rootless bool
		want     []string
	}{
		"flushed":         {want: []string{"Docker's own rules for the network are missing"}},
		"without root":    {unread: "that needs root", want: []string{"Unchecked:", "!Opens:", "!Closes:"}},
		"rootless Docker": {rootless: true, want: []string{"!Unchecked:", "!Opens:", "!Closes:"}},
	} {
		t.Run(name, func(t *testing.T) {
			p := livePlan(t, "services: {web: {}}", nil)
			web := replicaAt(t, "web", 1, "172.18.0.3")
			web.Endpoints[0].ID = "running"
			web.Endpoints[0].Network = p.networks["shop_default"].ID
			p.containers = []engine.Container{web}
			p.rules.Unread = c.unread
			p.options.Engine.Rootless = c.rootless
			wantPlanned(t, p, c.want...)
		})
	}
}

func TestTooManyRulesNeedConsent(t *testing.T) {
	var saved strings.Builder
	saved.WriteString("*filter\n:FORWARD DROP [0:0]\n:DOCKER - [0:0]\n:DOCKER-USER - [0:0]\n-A FORWARD -j DOCKER-USER\n")
	for i := range 1500 {
		fmt.Fprintf(&saved, "-A DOCKER-USER -s 11.0.%d.%d/32 -j CONNMARK --set-xmark %#x/0xffff\n", i/250, i%250+1, i+1)
	}
	p := livePlan(t, plainProject+onWeft, nil)
	p.rules.Iptables = []hostrules.IptablesListing{{Program: "iptables", Text: saved.String()}}
	wantPlanned(t, p, "Unchecked: ports of shop_default may open or close, because the firewall has too many rules", "!Opens", "!Closes")
	if !p.NeedsConsent() {
		t.Error("--yes would move")
	}
}

func TestEngineEgressThatLosesAPathNeedsConsent(t *testing.T) {
	const lan = "lan: {driver: macvlan, driver_opts: {parent: eth0}}"
	for _, c := range []struct {
		project string
		options texts
		want    string
	}{
		{"services: {web: {networks: {six: null}}}\nnetworks: {six: {enable_ipv6: true}}", nil, "Closes: shop_six loses IPv6 to the outside"},
		{"services: {hub: {networks: {default: null, lan: null}}}\nnetworks: {" + lan + "}", nil, "Closes: the default route of hub leads through shop_lan"},
		{plainProject, texts{plugin.OptionMTU: "1300"}, "Changes: shop_default loses mtu=1300"},
	} {
		p := livePlan(t, c.project, c.options)
		p.options.Egress = "engine"
		wantPlanned(t, p, c.want)
		if p.NeedsConsent() != compare.Closes.Begins(c.want) {
			t.Errorf("needs consent: %t, with %q", p.NeedsConsent(), p.notes)
		}
	}
}
