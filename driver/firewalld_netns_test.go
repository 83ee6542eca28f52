package driver

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// firewallBus is a D-Bus configuration that allows everything to everyone: only this test can reach the bus.
const firewallBus = `<busconfig><type>session</type><listen>unix:path=%s</listen><policy context="default">
<allow user="*"/><allow own="*"/><allow send_destination="*" eavesdrop="true"/><allow receive_sender="*"/></policy></busconfig>`

// firewalld is a real firewalld in a namespace, with its own bus.
type firewalld struct {
	env string
}

func newFirewalld(t *testing.T, host *netnstest.NS) *firewalld {
	t.Helper()
	dir := t.TempDir()
	bus, conf := filepath.Join(dir, "bus"), filepath.Join(dir, "bus.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, firewallBus, bus), 0o600); err != nil {
		t.Fatal(err)
	}
	f := &firewalld{env: "DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + bus}
	host.Start("dbus-daemon", "--config-file="+conf, "--nofork", "--nopidfile")
	waittest.For(t, "the bus starts", func() error {
		_, err := os.Stat(bus)
		return err
	})
	host.Start("env", f.env, "firewalld", "--nofork", "--nopid", "--system-config", filepath.Join(dir, "config"), "--log-file", filepath.Join(dir, "log"))
	waittest.Until(t, "firewalld starts", func() bool {
		out, err := host.Output("env", f.env, "firewall-cmd", "--state")
		return err == nil && strings.HasPrefix(out, "running")
	})
	return f
}

func (f *firewalld) run(host *netnstest.NS, args ...string) {
	host.Exec("env", append([]string{f.env, "firewall-cmd"}, args...)...)
}

// setUpAsDocumented runs the commands of docs/firewall.md for the zone, and for the policy of the routed network.
func (f *firewalld) setUpAsDocumented(w *firewalledHost) {
	w.t.Helper()
	w.documented("## firewalld", "env", f.env)
	subnets := strings.NewReplacer("10.44.0.0/24", "10.2.0.0/24", "fd44::/64", "fd00:2::/64")
	w.host.Exec("env", f.env, "sh", "-ec", subnets.Replace(w.commandsAfter("### A policy for routed networks")))
}

// addVPN gives the host the interface vpn0 with a server behind it, and returns the client's connections to that server.
func (w *firewalledHost) addVPN(t *testing.T) []connection {
	t.Helper()
	runIP(t, "link", "add", "vpn0", "type", "veth", "peer", "name", "vpn1")
	runIP(t, "addr", "add", "10.7.0.1/24", "dev", "vpn0")
	runIP(t, "addr", "add", "fd00:7::1/64", "dev", "vpn0", "nodad")
	runIP(t, "link", "set", "vpn0", "up")
	server := netnstest.New(t)
	server.Take("vpn1", "eth0", netip.MustParsePrefix("10.7.0.2/24"), netip.MustParsePrefix("fd00:7::2/64"))
	server.Gateway(netip.MustParseAddr("10.7.0.1"))
	server.Gateway(netip.MustParseAddr("fd00:7::1"))
	acceptAtPort80(t, server)
	// The VPN has turned forwarding on, so weft adds no guard, and only firewalld protects the server.
	w.host.Exec("sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	return []connection{{w.client, "10.7.0.2:80"}, {w.client, "[fd00:7::2]:80"}}
}

// firewalld, the firewall of Fedora and RHEL, rejects traffic that no zone allows. Published ports are accepted,
// because they are translated. Outgoing traffic of containers and connections to routed networks need the commands from
// the documentation, which open no other interface in the zone. Only a weft policy closes a published port.
func TestDocumentedCommandsOpenFirewalld(t *testing.T) {
	t.Parallel()
	netnstest.Program(t, "firewalld")
	netnstest.Program(t, "dbus-daemon")
	w := newFirewalledHost(t)
	toVPN := w.addVPN(t)
	f := newFirewalld(t, w.host)
	f.run(w.host, "--permanent", "--zone=trusted", "--add-interface=vpn0")
	w.networks(t)
	proxied := w.proxied()
	w.wantReached("default zone, published", true, w.published...)
	w.wantReached("default zone, through the plugin", false, proxied)
	w.wantReached("default zone, egress", false, w.out...)
	w.wantReached("default zone, routed", false, w.in...)
	f.setUpAsDocumented(w)
	w.idle("firewalld was reloaded")
	w.wantReached("documented, published", true, w.published...)
	w.wantReached("documented, egress", true, w.out...)
	w.wantReached("documented, routed", true, w.in...)
	w.wantReached("documented, VPN", false, toVPN...)
	f.run(w.host, "--add-port=8080/tcp")
	w.wantReached("open to the host, through the plugin", true, proxied)

	f.run(w.host, "--add-rich-rule=rule port port=8080 protocol=tcp reject")
	w.wantReached("rejected, through the plugin", false, proxied)
	w.wantReached("rejected, published", true, w.published...)
	for lan, reached := range map[string]bool{"10.9.0.0/24,fd00:9::/64": true, "10.8.0.0/24,fd00:8::/64": false} {
		p, err := policy.Parse("policy=closed\nallow *,host," + lan + " -> *")
		w.ok("Parse", err)
		w.ok("setPolicy", w.d.setPolicy(t.Context(), w.d.networks[net1], p, 0))
		w.wantReached("a policy for "+lan, reached, w.published...)
	}

	f.run(w.host, "--permanent", "--policy=weft", "--set-target=ACCEPT")
	f.run(w.host, "--reload")
	w.wantReached("target ACCEPT, VPN", true, toVPN...)
	f.run(w.host, "--permanent", "--delete-policy=weft")
	f.run(w.host, "--reload")
	w.wantReached("the policy is deleted, VPN", false, toVPN...)
}
