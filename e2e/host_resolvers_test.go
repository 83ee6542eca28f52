//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
)

// lanResolver is a DNS server that gives one address for all names below example. So an answer says who was asked.
type lanResolver struct{ address, answer string }

var (
	firstResolver  = lanResolver{"198.51.100.53", "93.184.215.1"}
	secondResolver = lanResolver{"198.51.100.54", "93.184.215.2"}
)

const (
	sandboxGateway = "10.202.0.1"

	startDNSUsers = `network() { docker network create -d weft:latest --ipam-driver weft:latest "$@"; }
		network shop --subnet ` + net1 + ` --gateway ` + shopGateway + ` -o dns=true
		network sandbox --subnet 10.202.0.0/24 --gateway ` + sandboxGateway + ` -o 'egress_allow=*.site.example'
		docker run -d --restart always --name app --network shop nginx
		docker run -d --restart always --name agent --network sandbox nginx`
	resolvConfIsWatched = `[ "$(systemctl show -P SubState weft-resolv.path)" = waiting ] && [ -z "$(systemctl list-jobs --no-legend 'weft*')" ]`
	showPluginProcess   = "pgrep -f '^/weft serve'"
)

// replaceResolvConf returns a script that renames a new file over the one at path.
func replaceResolvConf(path string, servers ...string) string {
	return fmt.Sprintf(`printf 'nameserver %%s\n' %s >%s.new; mv %[2]s.new %[2]s`, strings.Join(servers, " "), path)
}

// resolverHost is a host with systemd, and with containers that use weft's DNS.
type resolverHost struct {
	*harness.ManagedHost
	t     *testing.T
	names int // counts the names that were looked up; each is new, because egress_allow has a cache
}

// wantAsked waits until the containers get their answers from a server, and systemd watches the file again.
func (h *resolverHost) wantAsked(r lanResolver) {
	h.t.Helper()
	for container, gateway := range map[string]string{"app": shopGateway, "agent": sandboxGateway} {
		await(h.t, func() string { return h.lookUp(container, gateway) }, "Address: "+r.answer)
	}
	h.Eventually(h.t, resolvConfIsWatched)
}

func (h *resolverHost) lookUp(container, server string) string {
	h.names++
	command := fmt.Sprintf("docker exec %s busybox nslookup -type=a n%d.site.example %s", container, h.names, server)
	out, _ := h.Run(command) // It fails without an address.
	return out
}

// switchesTo replaces the host's resolv.conf, and waits until weft follows.
func (h *resolverHost) switchesTo(r lanResolver) {
	h.t.Helper()
	h.Must(h.t, replaceResolvConf("/etc/resolv.conf", r.address))
	h.wantAsked(r)
}

// TestDNSFollowsReplacedResolvConf checks the units of weft install, from their installation to their removal.
func TestDNSFollowsReplacedResolvConf(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the units that follow resolv.conf, through reboots")
	lan := harness.NewManagedLAN(t)
	for i, r := range []lanResolver{firstResolver, secondResolver} {
		serveDNS(t, lan.Station(t, fmt.Sprint("dns", i), r.address+"/24"), r.address, "--address=/example/"+r.answer, "--local=/example/")
	}
	h := &resolverHost{ManagedHost: lan.Boot(t, "one", harness.Networkd), t: t}
	h.Unpack(t, harness.Suite.Bundle)
	h.Must(t, "systemctl mask weft-resolv.path")
	lacks(t, h.Must(t, "weft-plugin/weft install --docker-socket 2>&1"), "resolv")
	h.Must(t, "systemctl unmask weft-resolv.path; systemctl mask weft-resolv.service")
	if out := h.Must(t, "weft install 2>&1"); !strings.Contains(out, "will not notice") {
		t.Errorf("weft install does not warn of a unit that it cannot write: %s", out)
	}
	h.Must(t, "systemctl unmask weft-resolv.service")
	if out := h.Must(t, "weft install 2>&1"); !strings.Contains(out, "weft-resolv.path weft-resolv.service") {
		t.Errorf("weft install does not name the units: %s", out)
	}
	if out := h.Must(t, "weft install 2>&1"); !strings.Contains(out, "nothing is changed") {
		t.Errorf("a repeated weft install changes something: %s", out)
	}
	h.Must(t, startDNSUsers)

	h.followsWithoutRestart()
	h.neverQueriesItself()
	h.followsAfterRestart()
	h.followsAfterRemedy()
	h.followsChangeDuringBoot()
	h.followsLinkIntoRun()

	h.Must(t, "docker rm -f app agent; docker network rm shop sandbox; weft uninstall --all")
	wantScriptOutput(t, h.ManagedHost, "find /etc -name 'weft-resolv*'; systemctl list-units --all --no-legend 'weft-resolv*'", "")
}

func (h *resolverHost) followsWithoutRestart() {
	process := h.Must(h.t, showPluginProcess)
	for range 4 { // By default, systemd gives up after five starts in ten seconds.
		h.switchesTo(secondResolver)
		h.switchesTo(firstResolver)
	}
	h.Must(h.t, "mv /etc/resolv.conf "+resolvConfBackup+"; "+replaceResolvConf("/etc/resolv.conf", secondResolver.address)) // tailscale up
	h.wantAsked(secondResolver)
	h.Must(h.t, "mv "+resolvConfBackup+" /etc/resolv.conf") // tailscale down
	h.wantAsked(firstResolver)
	h.Must(h.t, "echo nameserver "+secondResolver.address+" >/etc/resolv.conf")
	h.wantAsked(secondResolver)
	wantScriptOutput(h.t, h.ManagedHost, showPluginProcess, process)
	lacks(h.t, doctorOutput(h.ManagedHost)(), "resolvers-outdated")
}

// neverQueriesItself lists weft's gateways as servers, and counts the host's packets behind the rules that rewrite ports.
func (h *resolverHost) neverQueriesItself() {
	h.Must(h.t, `nft 'add table inet seen; add counter inet seen sent; add counter inet seen arrived
		add chain inet seen input { type filter hook input priority 20000; }
		add rule inet seen input iif lo udp dport 53 counter name sent
		add rule inet seen input iif lo udp dport { 153, 4795 } counter name arrived'`)
	h.Must(h.t, replaceResolvConf("/etc/resolv.conf", shopGateway, sandboxGateway, firstResolver.address))
	h.wantAsked(firstResolver)
	h.Must(h.t, "nft list counter inet seen sent | grep 'packets [1-9]'")
	h.Must(h.t, "nft list counter inet seen arrived | grep 'packets 0 '")
	h.Must(h.t, "nft delete table inet seen")
}

// followsAfterRestart also checks that a copy does not outlive the plugin: the file changes while no unit watches it.
func (h *resolverHost) followsAfterRestart() {
	h.Must(h.t, "systemctl stop weft-resolv.path; "+replaceResolvConf("/etc/resolv.conf", secondResolver.address))
	h.Must(h.t, "weft set --restart; systemctl start weft-resolv.path")
	h.wantAsked(secondResolver)
	h.switchesTo(firstResolver)
}

// followsAfterRemedy types the command that doctor prints for a host without the units.
func (h *resolverHost) followsAfterRemedy() {
	h.Must(h.t, "systemctl disable --now weft-resolv.path weft-resolv.service; "+replaceResolvConf("/etc/resolv.conf", secondResolver.address))
	const command = "weft install"
	advice := h.Must(h.t, `weft doctor --json | grep -A 10 resolvers-outdated | grep -m 1 '"do"'`)
	if !slices.Contains(remedy.Commands(advice), command) {
		h.t.Fatalf("doctor does not print %s: %s", command, advice)
	}
	h.Must(h.t, command)
	h.wantAsked(secondResolver)
	h.switchesTo(firstResolver)
}

// followsChangeDuringBoot replaces the file after the plugin's start, as tailscaled does at each boot.
func (h *resolverHost) followsChangeDuringBoot() {
	h.bootsWith("ExecStartPost", replaceResolvConf("/etc/resolv.conf", secondResolver.address))
	h.wantAsked(secondResolver)
	h.switchesTo(firstResolver)
}

// followsLinkIntoRun makes the file a link, whose target is missing early in the boot.
func (h *resolverHost) followsLinkIntoRun() {
	const target = "/run/manager/resolv.conf"
	h.Must(h.t, "ln -sf "+target+" /etc/resolv.conf")
	h.bootsWith("ExecStartPre", "mkdir -p /run/manager; "+replaceResolvConf(target, firstResolver.address))
	h.wantAsked(firstResolver)
	h.Must(h.t, replaceResolvConf(target, secondResolver.address))
	h.wantAsked(secondResolver)
	h.switchesTo(firstResolver) // A file replaces the link.
}

// bootsWith reboots the host, with a script as a further command of docker.service.
func (h *resolverHost) bootsWith(setting, script string) {
	h.t.Helper()
	h.Must(h.t, "cat >at-boot <<'END'\n"+script+"\nEND")
	h.Must(h.t, "mkdir -p /etc/systemd/system/docker.service.d; cd /etc/systemd/system/docker.service.d\n"+
		`printf '[Service]\n`+setting+`=/bin/sh /root/at-boot\n' >at-boot.conf`)
	h.Reboot(h.t)
}
