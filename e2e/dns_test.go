//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// hostNames is the address at which the plugin serves DNS to its host.
const hostNames = "127.101.102.116:153"

var answerAddress = regexp.MustCompile(`(?m)^Name:.*\nAddress: (\S+)`)

// nslookup returns the IPv4 address of a name, the DNS error, or "no answer". The argument at builds a command that
// runs on the client.
func nslookup(at func(...string) *exec.Cmd, name, server string) string {
	out, _ := harness.Output(at("busybox", "nslookup", "-type=a", "-timeout=2", "-retry=1", name, server)) // The command fails if there is no address.
	if m := answerAddress.FindStringSubmatch(out); m != nil {
		return m[1]
	}
	for _, code := range []string{"NXDOMAIN", "REFUSED", "SERVFAIL"} {
		if strings.Contains(out, code) {
			return code
		}
	}
	return "no answer"
}

// resolves waits until nslookup returns want.
func resolves(tb testing.TB, at func(...string) *exec.Cmd, name, server, want string) {
	tb.Helper()
	waittest.For(tb, name+" at "+server, func() error {
		if got := nslookup(at, name, server); got != want {
			return fmt.Errorf("%s, want %s", got, want)
		}
		return nil
	})
}

// commandsIn returns a function that makes commands in a running container.
func commandsIn(tb testing.TB, e *harness.Engine, container string) func(...string) *exec.Cmd {
	tb.Helper()
	pid := e.ContainerPID(tb, container)
	return func(args ...string) *exec.Cmd { return e.Enter(pid, args...) }
}

// TestDNSNamesResolveOnlyWhereAllowed runs examples/names.yaml, and checks which clients can resolve which names.
func TestDNSNamesResolveOnlyWhereAllowed(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	wildcard := e.Serve(t, "udp:153")
	if _, err := e.Docker("network", "create", "-d", harness.Driver, "-o", "dns=true", "refused"); err == nil || !strings.Contains(err.Error(), "port 153") {
		t.Errorf("another program has port 153 on all addresses: %v", err)
	}
	harness.KillProcess(wildcard)
	// The host's resolver forwards two domains to weft, and weft uses that resolver as its upstream server.
	siteDNS(t, e, "--server=/backend/shop.test/"+strings.Replace(hostNames, ":", "#", 1))
	for _, name := range []string{"nginx:alpine", "redis:alpine"} {
		e.Must(t, "import", "--change", substituteImages[name], harness.Suite.Image, name)
	}
	runExample(t, e, "../examples/names.yaml", example{probes: []parity.Probe{
		{Name: "a wildcard", Run: parity.Dial("cache", "tcp", "name/www.shop.test:80", "-wait", harness.Patience()), Want: "web sees cache"},
		{Name: "the others", Run: func(w *parity.World) string { checkNames(w); return "" }},
	}})
}

func checkNames(w *parity.World) {
	const gateway = "10.40.0.1"
	e, web := w.Engine, w.Address["web"]
	cache := func(args ...string) *exec.Cmd { return w.At("cache", args...) }
	for name, want := range map[string]string{"a.b.shop.test": web, "web.backend.internal": web, "www.site.test": "192.0.2.7", "nobody.backend": "NXDOMAIN"} {
		resolves(w, cache, name, "127.0.0.11", want)
	}
	for name, want := range map[string]string{
		"web.backend": web, "CACHE.backend.internal": w.Address["cache"], "www.shop.test": web, "web": "NXDOMAIN", "www.site.test": "NXDOMAIN",
	} {
		resolves(w, e.InNet, name, hostNames, want)
	}

	e.WeftNetwork(w, "other", "--subnet", "10.47.0.0/24", "--gateway", "10.47.0.1", "-o", "names=*.example.com=guest")
	// Set another host name, because a host name is a DNS alias that outlasts docker rename.
	e.Run(w, "guest", "--network", "other", "--dns", "10.47.0.1", "--hostname", "box")
	guest := commandsIn(w, e, "guest")
	resolves(w, guest, "www.example.com", "127.0.0.11", e.Addresses(w, "guest", "other")[0])
	resolves(w, e.InNet, "www.example.com", hostNames, "NXDOMAIN")
	resolves(w, guest, "web.backend", "127.0.0.11", "NXDOMAIN")
	for who, at := range map[string]func(...string) *exec.Cmd{"another network": guest, "the LAN": e.LAN.Client.InNet} {
		if got := nslookup(at, "web.backend", gateway); got != "no answer" {
			w.Errorf("%s gets %s", who, got)
		}
	}
	e.Must(w, "rename", "guest", "former")
	e.Run(w, "guest", "--network", "other")
	resolves(w, e.InNet, "former.other", hostNames, e.Addresses(w, "former", "other")[0])
	e.Must(w, "rm", "-f", "guest")
	resolves(w, e.InNet, "guest.other", hostNames, "NXDOMAIN")
	e.Must(w, "rm", "-f", "former")
	e.Must(w, "network", "rm", "other")

	e.WeftNetwork(w, "closed", "--internal", "--subnet", "10.48.0.0/24", "--gateway", "10.48.0.1", "-o", "names=*.closed.test=inner")
	e.Run(w, "inner", "--network", "closed", "--dns", "10.48.0.1")
	inner := commandsIn(w, e, "inner")
	server := "127.0.0.11"
	if followResolvConfAdvice(w, e, "inner", "www.closed.test", "10.48.0.1") {
		server = "10.48.0.1"
	}
	resolves(w, inner, "www.closed.test", server, e.Addresses(w, "inner", "closed")[0])
	resolves(w, inner, "www.site.test", "10.48.0.1", "REFUSED")
	e.Must(w, "rm", "-f", "inner")
	e.Must(w, "network", "rm", "closed")

	e.KillPlugin(w)
	e.WaitPlugin(w)
	resolves(w, cache, "www.shop.test", "127.0.0.11", web)
	resolves(w, e.InNet, "web.backend", hostNames, web)
}

// TestDNSCommandConfiguresHostResolver runs `weft dns` against Debian's systemd-resolved, dnsmasq and NetworkManager,
// each under a systemd in the network of a host with an engine.
func TestDNSCommandConfiguresHostResolver(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "weft dns with the host's resolvers, through reboots")
	for _, service := range []string{"systemd-resolved", "dnsmasq", "NetworkManager"} {
		t.Run(service, func(t *testing.T) { t.Parallel(); namesOnHost(t, service) })
	}
}

// installResolver has the commands that make a service the host's resolver, with $site as its upstream server.
var installResolver = map[string]string{
	"systemd-resolved": `printf '[Resolve]\nDNS=%s\nFallbackDNS=\n' "$site" >>/etc/systemd/resolved.conf
		ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf`,
	"dnsmasq": `printf 'server=%s\nno-resolv\nstop-dns-rebind\n` +
		`rebind-domain-ok=/site.test/\nbind-dynamic\nlisten-address=127.0.0.1\n' "$site" >/etc/dnsmasq.d/site.conf
		echo DNSMASQ_EXCEPT=lo >>/etc/default/dnsmasq
		rm /etc/resolv.conf; echo nameserver 127.0.0.1 >/etc/resolv.conf`,
	"NetworkManager": `printf '[keyfile]\nunmanaged-devices=except:interface-name:site0\n[global-dns-domain-*]\nservers=%s\n' "$site" \
			>/etc/NetworkManager/conf.d/site.conf
		rm /etc/resolv.conf; echo nameserver $site >/etc/resolv.conf
		systemctl daemon-reload; systemctl start dbus NetworkManager
		nmcli connection add type bridge ifname site0 stp no ip4 203.0.113.1/24 ipv4.dns $site ipv6.method disabled
		$weft dns backend 2>&1 | grep 'set dns=dnsmasq' || fail no advice for NetworkManager
		sed -i '/^.main/a dns=dnsmasq' /etc/NetworkManager/NetworkManager.conf
		systemctl reload NetworkManager
		resolver_is_local`,
}

// hostScript is the common preamble of the shell scripts that namesOnHost runs.
const hostScript = `weft=/run/dir/weft PS4='+ $SECONDS s: '
set -x
fail() { echo "$*"; journalctl -n 40 --no-pager; exit 1; }
finds() { for _ in $(seq 100); do getent hosts "$1" | grep -q "^$2 " && return; sleep 0.2; done; fail "$1 is not $2"; }
resolver_is_local() { for _ in $(seq 100); do grep -q "^nameserver 127" /etc/resolv.conf && return; sleep 0.2; done; fail no resolver; }
lacks() { ! RES_OPTIONS="timeout:1 attempts:1" getent hosts "$1" || fail "$1 is found"; }
`

func namesOnHost(t *testing.T, service string) {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	site := siteDNS(t, e)
	shared, disk := filepath.Join(e.Dir, "shared"), filepath.Join(e.Dir, "disk")
	packages := commandOutput(t, "../hack/resolver-packages.sh", service)
	const prepare = `mkdir "$0" "$1"; cp "$2" "$0/weft"; cp "$3"/*.deb "$0"`
	commandOutput(t, "sh", "-ec", prepare, shared, disk, harness.Suite.Weft, packages)
	boot := func(what, script string) {
		t.Helper()
		c := exec.Command("../hack/systemd.sh", shared, "bash", "-ec", hostScript+script)
		c.Env = append(os.Environ(), "DISK="+disk, "NETWORK_OF="+e.PID(), "site="+site, "service="+service)
		out, err := c.CombinedOutput()
		t.Logf("%s:\n%s", what, out)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	up := func(addr string) {
		e.WeftNetwork(t, "backend", "--subnet", addr+"/24", "-o", "names=*.shop.test=web")
		e.Run(t, "web", "--network", "backend", "--ip", strings.TrimSuffix(addr, "0")+"9")
	}
	down := func() {
		e.Must(t, "rm", "-f", "web")
		e.Must(t, "network", "rm", "backend")
	}
	// In the test's systemd, only basic.target starts automatically.
	const start = `[ $service = systemd-resolved ] || systemctl start $service
		resolver_is_local
		finds www.site.test 192.0.2.7
		`
	up("10.46.0.0")
	boot("set up", `$weft dns backend 2>&1 | grep -q 'neither its systemd-resolved' || fail accepted without a resolver
		printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d # not before it is configured
		dpkg -i --no-triggers --force-depends /run/dir/*.deb # NetworkManager runs without udev, modems and Bluetooth
		systemctl try-reload-or-restart dbus # as its trigger would, so that it knows the package's user
		`+installResolver[service]+`
		systemctl enable $service; systemctl restart $service
		resolver_is_local
		finds www.site.test 192.0.2.7
		lacks web.backend
		before=$(cksum /etc/resolv.conf)
		$weft dns backend shop.test old.test || fail not configured
		for _ in $(seq 6); do $weft dns backend.internal; done; $weft dns --remove old.test
		$weft dns | grep -q 'below backend, backend.internal, shop.test to'
		for name in web.backend web.backend.internal www.shop.test; do finds $name 10.46.0.9; done
		lacks nobody.backend
		finds www.site.test 192.0.2.7
		[ "$before" = "$(cksum /etc/resolv.conf)" ] || fail resolv.conf has changed
		if [ $service = systemd-resolved ]; then
			! grep 127.101 /run/systemd/resolve/resolv.conf || fail the engine would ask weft
			! journalctl -u $service | grep 'degraded.*127.101' || fail weft does not answer by UDP
			resolvectl default-route wfn77656674 | grep -q ': no'
		fi
		$weft dns backend | grep ^checked || fail no lookup
		$weft dns --instance second early.test | grep ^checked || fail no lookup without a plugin
		$weft dns --instance second --remove early.test
		sed -i.good 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf
		! $weft dns backend 2>/run/error || fail success although lookups fail
		grep 'weft answers, but.*nsswitch.conf' /run/error
		mv /etc/nsswitch.conf.good /etc/nsswitch.conf
		systemctl restart $service
		finds web.backend 10.46.0.9`)
	down()
	e.Boot(t)
	if err := os.Remove(filepath.Join(e.Dir, "dnsmasq-dns")); err != nil { // The earlier dnsmasq still executes this file.
		t.Fatal(err)
	}
	siteDNS(t, e)
	up("10.48.0.0")
	boot("after a reboot, with a new bridge", start+"finds web.backend 10.48.0.9")
	down()
	e.Must(t, "plugin", "disable", e.Plugin)
	boot("without the plugin", start+`[ $service != systemd-resolved ] || systemctl start weft-dns-local # waits for it
		lacks web.backend
		$weft doctor --clean | grep -q weft-dns-local || fail doctor does not see the file
		$weft uninstall | grep weft-dns-local
		! $weft doctor --clean | grep weft-dns || fail doctor sees the file
		! { find /etc -name 'weft-dns*'; ip -br link; } | grep 'weft-dns\|wfn' || fail left behind
		finds www.site.test 192.0.2.7`)
	e.Must(t, "plugin", "enable", e.Plugin)
	e.CheckClean(t)
}
