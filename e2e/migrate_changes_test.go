//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const databaseProject = `services:
  db: {image: %q, container_name: db, ports: ["5432:80"]}
`

const unmasqueradedProject = `services:
  app: {image: %q, container_name: app, labels: [traefik.enable=true]}
networks:
  default:
    driver_opts: {com.docker.network.bridge.enable_ip_masquerade: "false", com.docker.network.driver.mtu: "1300"}
`

const vpnProject = `services:
  wg:
    image: %[1]q
    container_name: wg
    cap_add: [NET_ADMIN]
    ports: ["51820:53/udp"]
    labels: [traefik.enable=true]
    networks:
      wg: {interface_name: eth0, gw_priority: 1, ipv4_address: 10.42.42.42}
      proxy: {interface_name: eth1}
  named:
    image: %[1]q
    networks: {wg: {interface_name: lan}}
networks:
  proxy: {external: true}
  wg: {ipam: {config: [{subnet: 10.42.42.0/24}]}}
`

const ordinaryProject = `services:
  web: {image: %[1]q, ports: ["8080:80"], environment: [VIRTUAL_HOST=shop.test], networks: [front, data]}
  job: {image: %[1]q, ports: ["8081-8082:80-81", "127.0.0.1:53:53/udp", "82", "[::]:83:83", "0.0.0.0:84:84"], networks: [back, data]}
  six: {image: %[1]q, ports: ["8086:80"], networks: [six]}
  db: {image: %[1]q, ports: ["5432:80"], networks: [data]}
networks: {front: {}, back: {}, data: {internal: true}, six: {enable_ipv6: true, ipam: {config: [{subnet: "fd00:6::/64"}]}}}
`

// runningProject starts a project, and removes it at the end of the test.
func runningProject(t *testing.T, e *harness.Engine, name, text string) composeProject {
	t.Helper()
	p := composeProjectOn(t, e, name)
	p.write(t, "compose.yaml", fmt.Sprintf(text, harness.Image))
	t.Cleanup(func() { p.compose(t, "down") })
	p.compose(t, "up", "-d")
	return p
}

// migrateUnchanged runs weft migrate, which must succeed without naming a difference.
func (p composeProject) migrateUnchanged(t *testing.T, flags ...string) {
	t.Helper()
	out, err := p.try(append([]string{harness.Suite.Weft, "migrate", "--yes"}, flags...)...)
	if err != nil || strings.Contains(out, "Opens:") || strings.Contains(out, "Changes:") || strings.Contains(out, "not read") {
		t.Fatalf("got %v, want a move without differences:\n%s", err, out)
	}
}

// interfacesOf returns the names, MTUs and routes of a container's interfaces.
func interfacesOf(t *testing.T, e *harness.Engine, name string) string {
	t.Helper()
	var lines []string
	for _, i := range (harness.Container{Engine: e, Name: name}).Facts(t) {
		lines = append(lines, fmt.Sprintln(i.Name, i.MTU, i.Routes))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

func wantDatabaseClosedToLAN(t *testing.T, e *harness.Engine) {
	t.Helper()
	out, err := harness.Output(e.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", harness.Host4+":5432"))
	if !strings.Contains(out, "refused") && !strings.Contains(out, "timeout") {
		t.Errorf("the LAN gets %s, %v; want no connection", out, err)
	}
}

// wantNoWayOut checks that the container db does not reach the LAN.
func wantNoWayOut(t *testing.T, e *harness.Engine) {
	t.Helper()
	out, err := e.Docker("exec", "db", "/probe", "dial", "-timeout", "500ms", "tcp", harness.Client4+":80")
	if !strings.Contains(out, "timeout") {
		t.Errorf("db gets %s, %v; want no connection", out, err)
	}
}

func TestMigrateKeepsClosedWhatWasClosed(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)

	t.Run("ordinary project", func(t *testing.T) {
		p := runningProject(t, e, "ordinary", ordinaryProject)
		p.migrateUnchanged(t)
		got := e.Must(t, "network", "inspect", "-f", `{{index .Options "egress"}}.`, "ordinary_front", "ordinary_back")
		if got != "engine.\n." {
			t.Errorf("egress %q, want engine for the first network only", got)
		}
		if harness.Nightly(t.Name() + ": the way back") {
			p.migrateUnchanged(t, "--undo")
		}
	})

	t.Run("firewall rules", func(t *testing.T) {
		p := runningProject(t, e, "guarded", databaseProject)
		iptables := func(rule string) { e.Net(t, append([]string{"iptables"}, strings.Fields(rule)...)...) }
		defer iptables("-F DOCKER-USER")
		subnet := e.Must(t, "network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "guarded_default")
		iptables("-I DOCKER-USER -d " + subnet + " -j DROP")
		iptables("-I DOCKER-USER -o br-+ -p udp -j DROP")
		iptables("-I DOCKER-USER -o wfb+ -p sctp -j DROP")
		e.Net(t, "nft", `table inet mine { chain guard { type filter hook forward priority 0; oifname "br-*" drop; }; }`)
		p.migrate(t, "--yes", "it would escape the rule `iptables -A DOCKER-USER -o wfb+ -p sctp -j DROP`",
			"-o wfb+ -p udp -j DROP", "`nft inet mine guard: oifname", "nothing was changed", "exit status 1")

		iptables("-I DOCKER-USER -o wfb+ -p udp -j DROP")
		e.Net(t, "nft", "delete table inet mine")
		p.migrateUnchanged(t, "--in-place")
		wantDatabaseClosedToLAN(t, e)
	})

	t.Run("routing rules", func(t *testing.T) {
		p := runningProject(t, e, "confined", databaseProject)
		ip := func(args string) { e.Net(t, append([]string{"ip"}, strings.Fields(args)...)...) }
		inspect := func(format string) string { return e.Must(t, "network", "inspect", "-f", format, "confined_default") }
		ip("route add blackhole default table 100") // as while the VPN is down
		defer ip("route flush table 100")
		bridge := "br-" + inspect("{{.Id}}")[:12]
		ip("rule add priority 100 lookup 100 iif " + bridge)
		want := []string{"Opens: ", "`ip -4 rule add priority 100", "nothing was changed"}
		if !p.startedByCompose1(t) { // With Compose 1, a bridge does not keep its exact name.
			want = append(want, "gets the name "+bridge)
		}
		p.migrate(t, "--yes", want...)

		ip("rule del priority 100")
		ip("rule add priority 100 lookup 100 from " + inspect("{{(index .IPAM.Config 0).Subnet}}"))
		p.migrateUnchanged(t)
		wantNoWayOut(t, e)
		wantDatabaseClosedToLAN(t, e) // The container's replies go to table 100.
		ip("rule del priority 100")
		e.Sees(t, e.LAN.Client, harness.Host4+":5432", harness.Client4)
	})

	t.Run("routing rule for the bridge", func(t *testing.T) {
		harness.OnlyNightly(t, "a rule with iif")
		local := strings.Replace(databaseProject, "5432", "127.0.0.1:5432", 1)
		p := runningProject(t, e, "named", local)
		bridge := "br-" + e.Must(t, "network", "inspect", "-f", "{{.Id}}", "named_default")[:12]
		e.Net(t, "sh", "-ec", "ip route add blackhole default table 100; ip rule add priority 100 lookup 100 iif "+bridge)
		if p.startedByCompose1(t) {
			p.migrate(t, "--yes", "names Docker's bridge, and not weft's", "nothing was changed")
		} else {
			p.migrateUnchanged(t)
		}
		wantNoWayOut(t, e)
		e.Net(t, "sh", "-ec", "ip rule del priority 100; ip route flush table 100")
		e.Must(t, "exec", "db", "/probe", "dial", "tcp", harness.Client4+":80")
	})

	t.Run("no masquerading behind Traefik", func(t *testing.T) {
		p := runningProject(t, e, "inner", unmasqueradedProject)
		p.migrate(t, "--yes", "would lose enable_ip_masquerade=false, mtu=1300", "--egress driver", "exit status 1")
		p.migrate(t, "--yes --egress engine", "Opens: inner_default loses", "nothing was changed", "exit status 1")
		p.migrateUnchanged(t, "--egress", "driver")
		if got := interfacesOf(t, e, "app"); !strings.Contains(got, "eth0 1300") || strings.Contains(got, "eth1") {
			t.Errorf("got %s, want only eth0, with its MTU", got)
		}
	})

	if harness.Suite.Version.Major < 28 { // Earlier engines have no interface_name and gw_priority.
		return
	}
	t.Run("VPN behind Traefik, and interface names", func(t *testing.T) {
		e.Must(t, "network", "create", "proxy")
		t.Cleanup(func() { e.Must(t, "network", "rm", "proxy") })
		p := runningProject(t, e, "vpn", vpnProject)
		before := interfacesOf(t, e, "wg")
		out, err := p.try(harness.Suite.Weft, "migrate", "--yes")
		if after := interfacesOf(t, e, "wg"); err != nil || after != before {
			t.Fatalf("got %v and\n%swant\n%s%s", err, after, before, out)
		}
		plan, _, _ := strings.Cut(out, "\n+ ")
		renamed := !strings.Contains(interfacesOf(t, e, "vpn-named-1"), "lan ")
		changesVPN := regexp.MustCompile(`(Changes|Opens): .* of wg `).MatchString(out)
		if strings.Contains(plan, "Changes: the interface of vpn-named-1") != renamed || changesVPN {
			t.Errorf("renamed: %t, but:\n%s", renamed, out)
		}
	})

	e.Stop(t)
	e.Config["default-network-opts"] = map[string]any{"bridge": map[string]string{"com.docker.network.bridge.host_binding_ipv4": "127.0.0.1"}}
	e.Start(t)
	e.WaitPlugin(t)
	t.Run("Docker's default options", func(t *testing.T) {
		p := runningProject(t, e, "local", databaseProject)
		loseOption := p.misleadingCompose(t, "s/127.0.0.1/0.0.0.0/")
		loseOption.migrate(t, "--yes", "opened what was closed", "host_binding_ipv4=0.0.0.0", "Undoing the steps above", "exit status 1")
		wantDatabaseClosedToLAN(t, e)
		p.migrateUnchanged(t)
		wantDatabaseClosedToLAN(t, e)

		down := composeProjectOn(t, e, "down")
		down.write(t, "compose.yaml", fmt.Sprintf(databaseProject, harness.Image))
		down.migrate(t, "--yes", "host_binding_ipv4: 127.0.0.1", "<nil>")
	})

	t.Run("project that was moved without the default options", func(t *testing.T) {
		harness.OnlyNightly(t, "the advice for a project that an earlier release has opened")
		u := newAdvisee(t, e)
		u.write(t, "compose.yaml", fmt.Sprintf(databaseProject, harness.Image))
		u.types("weft migrate --in-place && sed -i '/driver_opts/d; /masquerade_bridges/d; /host_binding_ipv4/d' compose.yaml && compose up -d")
		e.Sees(t, e.LAN.Client, harness.Host4+":5432", harness.Client4)
		u.follows(u.types("weft migrate"), "To apply Docker's defaults, type:")
		u.types("weft ps | grep 127.0.0.1:5432")
		wantDatabaseClosedToLAN(t, e)
	})
}
