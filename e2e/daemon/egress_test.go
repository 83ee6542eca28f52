//go:build e2e

package daemon

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// internet simulates the world outside a host: a DNS server at the address of the host's resolver, and servers that
// respond with their identity.
type internet struct {
	*servetest.World
	t                *testing.T
	site, other, lan netip.Addr    // the addresses of two internet servers, and of a server on the host's LAN
	queries          string        // the file that logs the queries that the DNS server received
	wait             time.Duration // the timeout for a connection or a reply
}

// withShortTimeout returns a copy with a short timeout, for traffic that the firewall may drop silently and for
// attempts that are repeated.
func (x *internet) withShortTimeout() *internet {
	view := *x
	view.wait = window
	return &view
}

const other6 = "2a00:1450::15"

// confinedWorld has a container "box" on a network with egress_allow=allow.
func confinedWorld(t *testing.T, allow string) *internet {
	t.Helper()
	x := &internet{
		World: servetest.NewWorld(t), t: t, wait: waittest.Timeout,
		site: netip.MustParseAddr("93.184.215.14"), other: netip.MustParseAddr("93.184.215.15"), lan: netip.MustParseAddr("192.0.2.9"),
	}
	const resolver = servetest.Resolver
	x.Outside.Exec("sh", "-ec", fmt.Sprintf(`for a in %s %s %s %s 169.254.169.254; do ip addr add $a dev lo; done
		ip route add default via 192.0.2.1; ip addr add fe80::9/64 dev eth0 nodad; ip route add default via fe80::1 dev eth0
		nft 'add table inet seen; add set inet seen ports {type inet_service; flags dynamic;}'
		nft 'add chain inet seen in {type filter hook prerouting priority -300;}'
		nft 'add rule inet seen in ip daddr {%[3]s, 169.254.169.254} counter; add rule inet seen in ip6 daddr %[4]s counter'`,
		resolver, x.site, x.other, other6))
	x.Host.Exec("sh", "-ec", "ip addr add fe80::1/64 dev lan0 nodad; ip route add default via fe80::9 dev lan0")
	x.queries = t.TempDir() + "/queries"
	x.Outside.Start(netnstest.Program(t, "dnsmasq"), "--keep-in-foreground", "--conf-file=/dev/null",
		"--user=root", "--group=root", "--pid-file=", "--no-resolv", "--no-hosts", "--bind-interfaces",
		"--log-queries", "--log-facility="+x.queries, "--listen-address="+resolver, fmt.Sprintf("--address=/site.example/%s", x.site),
		fmt.Sprintf("--address=/other.example/%s", x.other),
		"--address=/lan.site.example/"+x.lan.String(), "--address=/meta.site.example/169.254.169.254", "--address=/gone.site.example/",
		"--address=/host.site.example/192.0.2.1",
		"--host-record=both.site.example,"+x.site.String()+",2a00:dead::1", "--host-record=both.site.example,2a00:dead::2",
		"--host-record=both.site.example,2a00:dead::3", "--host-record=both.site.example,2a00:dead::4")
	x.Outside.Do(func() {
		for _, a := range []netip.Addr{x.site, x.other, x.lan, netip.MustParseAddr("169.254.169.254")} {
			says := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				name := r.Host
				if r.TLS != nil {
					name = r.TLS.ServerName
				}
				if up := r.Header.Get("Upgrade"); up != "" {
					name += " asked for " + up
				}
				_, _ = fmt.Fprintf(w, "%s at %s", name, a)
			})
			for _, port := range []int{80, 443, 22, 8443} {
				l, err := net.Listen("tcp", netip.AddrPortFrom(a, uint16(port)).String())
				if err != nil {
					t.Fatal(err)
				}
				s := &httptest.Server{Listener: l, Config: &http.Server{Handler: says}}
				if port%80 == 0 || port == 22 {
					s.Start()
				} else {
					s.StartTLS()
				}
				t.Cleanup(s.Close)
			}
		}
	})
	x.Network("cage", 5, fmt.Sprintf(`"com.docker.network.generic":{"egress_allow":%q}`, allow))
	x.Connect("box", "cage", "10.5.0.2", "")
	x.Sh("box", "ip route add 0.0.0.0/1 via 10.5.0.1; ip route add 128.0.0.0/1 via 10.5.0.1")
	x.Sh("box", "ip route add ::/1 via fd00:5::1; ip route add 8000::/1 via fd00:5::1")
	return x
}

// dial connects from the container.
func (x *internet) dial(ctx context.Context, network, to string) (c net.Conn, err error) {
	x.NS["box"].Do(func() { c, err = (&net.Dialer{Timeout: x.wait}).DialContext(ctx, network, to) })
	return c, err
}

// lookup sends a DNS query from the container, to an address without a server.
func (x *internet) lookup(name string) string { return x.lookupType(dns.TypeA, name) }

func (x *internet) lookupType(kind uint16, name string) string {
	return resolve(x.NS["box"], "udp", "9.9.9.9:53", name, kind, x.wait)
}

// secure connects by TLS with a server name, and returns the server's response.
func (x *internet) secure(to, name string) string {
	c, err := x.dial(x.t.Context(), "tcp", to)
	if err != nil {
		return "refused"
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(x.wait))
	s := tls.Client(c, &tls.Config{ServerName: name, InsecureSkipVerify: true})
	if err := s.Handshake(); err != nil {
		return "refused"
	}
	return say(s, "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
}

// plain sends bytes over TCP, and returns the server's response.
func (x *internet) plain(to, text string) string {
	c, err := x.dial(x.t.Context(), "tcp", to)
	if err != nil {
		return "refused"
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(x.wait))
	return say(c, text)
}

// say writes HTTP requests to a connection and returns the bodies of all responses.
func say(c net.Conn, text string) string {
	if _, err := io.WriteString(c, text); err != nil {
		return "refused"
	}
	var all []string
	for in := bufio.NewReader(c); ; {
		r, err := http.ReadResponse(in, nil)
		if err != nil {
			break
		}
		b, _ := io.ReadAll(r.Body)
		if r.StatusCode != http.StatusOK {
			_, about, _ := strings.Cut(string(b), "weft: ")
			b = fmt.Append(nil, r.StatusCode)
			if name, _, ok := strings.Cut(about, ": "); ok { // The proxy's error names the unreachable destination.
				b = fmt.Append(b, " ", name)
			}
		}
		all = append(all, string(b))
	}
	if len(all) == 0 {
		return "refused"
	}
	return strings.Join(all, ", ")
}

// answers waits until a name resolves to the allowed site's address in the container.
func (x *internet) answers(name string) {
	x.t.Helper()
	waittest.For(x.t, "resolve "+name, func() error {
		if got := x.withShortTimeout().lookup(name); got != x.site.String() {
			return errors.New(got)
		}
		return nil
	})
}

func get(host string) string {
	return "GET / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n\r\n"
}

// upgradeConnection requests a protocol upgrade on the connection.
func upgradeConnection(to string) string {
	return "GET / HTTP/1.1\r\nHost: site.example\r\nConnection: Upgrade, close\r\nUpgrade: " + to + "\r\n\r\n"
}

// TestEgressAllowsOnlyListedNames checks that containers reach the names in egress_allow, only by name, and nothing
// else.
func TestEgressAllowsOnlyListedNames(t *testing.T) {
	t.Parallel()
	x := confinedWorld(t, "site.example,*.site.example,ssh.other.example:22,169.254.169.254:22")
	x.answers("site.example")
	for _, c := range []struct{ what, got, want string }{
		{"a name below", x.lookup("a.b.site.example"), x.site.String()},
		{"another name", x.lookup("other.example"), "none"},
		{"a name on the LAN", x.lookup("lan.site.example"), "none"},
		{"TLS", x.secure("93.184.215.14:443", "site.example"), "site.example at 93.184.215.14"},
		{"TLS to another name at the same address", x.secure("93.184.215.14:443", "other.example"), "refused"},
		{"TLS without a name", x.secure("93.184.215.14:443", ""), "refused"},
		{"TLS to another address, with an allowed name", x.secure("93.184.215.15:443", "site.example"), "site.example at 93.184.215.14"},
		{"HTTP", x.plain("93.184.215.14:80", get("site.example")), "site.example at 93.184.215.14"},
		{"HTTP to another name", x.plain("93.184.215.14:80", get("other.example")), "403"},
		{"two requests on a connection", x.plain("93.184.215.14:80", "GET / HTTP/1.1\r\nHost: site.example\r\n\r\n"+get("other.example")),
			"site.example at 93.184.215.14, 403"},
		{"a URI with another name", x.plain("93.184.215.14:80", "GET http://other.example/ HTTP/1.1\r\nHost: site.example\r\nConnection: close\r\n\r\n"),
			"403"},
		{"a URI with an allowed name", x.plain("93.184.215.14:80", "GET http://site.example/ HTTP/1.1\r\nHost: other.example\r\nConnection: close\r\n\r\n"),
			"site.example at 93.184.215.14"},
		{"a request inside a body", x.plain("93.184.215.14:80",
			"POST / HTTP/1.1\r\nHost: site.example\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"+get("other.example")),
			"site.example at 93.184.215.14, 403"},
		{"a URI inside a URI", x.plain("93.184.215.14:80", "GET http:http://other.example/ HTTP/1.1\r\nHost: site.example\r\nConnection: close\r\n\r\n"),
			"400"},
		{"two hosts", x.plain("93.184.215.14:80", "GET / HTTP/1.1\r\nHost: site.example\r\n"+get("other.example")[len("GET / HTTP/1.1\r\n"):]), "400"},
		{"a host behind a host", x.plain("93.184.215.14:80", get("Site.Example.:other.example")), "site.example at 93.184.215.14"},
		{"no host", x.plain("93.184.215.14:80", "GET / HTTP/1.0\r\n\r\n"), "403"},
		{"a body in chunks, with an extension", x.plain("93.184.215.14:80",
			"POST / HTTP/1.1\nHost: site.example\nTransfer-Encoding: chunked\n\n1;a=b\r\nx\r\n0\r\n\r\n"+get("other.example")),
			"site.example at 93.184.215.14, 403"},
		{"HTTP/2", x.plain("93.184.215.14:80", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), "403"},
		{"an upgrade to HTTP/2", x.plain("93.184.215.14:80", upgradeConnection("h2c")), "site.example at 93.184.215.14"},
		{"an upgrade to TLS", x.plain("93.184.215.14:80", upgradeConnection("TLS/1.2")), "site.example at 93.184.215.14"},
		{"a WebSocket", x.plain("93.184.215.14:80", upgradeConnection("WebSocket")), "site.example asked for WebSocket at 93.184.215.14"},
		{"a tunnel", x.plain("93.184.215.14:80", "CONNECT site.example:80 HTTP/1.1\r\nHost: site.example\r\nConnection: close\r\n\r\n"), "403"},
		{"another container", x.beside(), "x at 10.5.0.3"},
		{"SSH", x.lookup("ssh.other.example") + x.plain("93.184.215.15:22", get("x")), "93.184.215.15x at 93.184.215.15"},
		{"an address that is allowed at a port, by its name", x.lookup("meta.site.example") + x.plain("169.254.169.254:22", get("x")),
			"169.254.169.254x at 169.254.169.254"},
		{"and at other ports", x.secure("169.254.169.254:443", "meta.site.example") + x.plain("169.254.169.254:80", get("meta.site.example")),
			"refused502 meta.site.example"},
		{"another port", x.secure("93.184.215.14:8443", "site.example"), "refused"},
		{"the LAN", x.plain("192.0.2.9:80", get("lan.site.example")), "502 lan.site.example"},
	} {
		if c.got != c.want {
			t.Errorf("%s: %s, want %s", c.what, c.got, c.want)
		}
	}
	before := statusOf(t, x.Plugin).RefusedTotal
	for target, want := range map[string]string{
		"site.example:443": "reachable", "other.example:443": "egress-refused cage", "ssh.other.example:22": "reachable",
		"site.example:22":    "egress-refused cage",
		"93.184.215.15:8443": "egress-refused cage", "93.184.215.15:22": "reachable", "93.184.215.15:443": "reachable",
	} {
		if got := x.explain(target, "--minimal"); got != want+"\n" {
			t.Errorf("weft explain box %s: %swant %s\n%s", target, got, want, x.explain(target, "--detail"))
		}
	}
	out, _ := x.command("status", "refused")
	if now := statusOf(t, x.Plugin).RefusedTotal; !maps.Equal(now, before) {
		t.Errorf("weft explain's own probes are among what was refused: %v, before %v\n%s", now, before, out)
	}
	// The command shows the container's name only if the engine responds within a second.
	waittest.For(t, "weft status refused", func() error {
		out, _ := x.command("status", "refused")
		for _, want := range []string{"box", "other.example", "TLS server name not allowed", "site.example:8443", "port not allowed", "192.0.2.9"} {
			if !strings.Contains(out, want) {
				return fmt.Errorf("it lacks %s:\n%s", want, out)
			}
		}
		return nil
	})
	if h := statusOf(t, x.Plugin); h.RefusedTotal[servetest.HexID("cage")] < 5 {
		t.Errorf("refused: %v", h.RefusedTotal)
	}
}

// TestEgressFallsBackFromIPv6ToIPv4 checks that a site with four unreachable IPv6 addresses is reached by IPv4, and
// without delay the next time. If the host has no IPv6 route, names resolve to no IPv6 address.
func TestEgressFallsBackFromIPv6ToIPv4(t *testing.T) {
	t.Parallel()
	x := confinedWorld(t, "*.site.example,both.site.example:22")
	x.answers("a.site.example")
	x.Outside.Exec("nft", "add rule inet seen in ip6 daddr 2a00:dead::/32 counter")
	tried := func() string {
		return strings.TrimSpace(x.Outside.Exec("sh", "-c", "nft list chain inet seen in | grep dead"))
	}
	if got := strings.Count(x.lookupType(dns.TypeAAAA, "both.site.example"), "2a00:dead::"); got != 4 {
		t.Errorf("%d IPv6 addresses, want 4", got)
	}
	const want = "both.site.example at 93.184.215.14"
	if got := x.secure("[2a00:dead::1]:443", "both.site.example"); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	before := tried()
	if strings.Contains(before, "packets 0 ") {
		t.Errorf("IPv6 was not tried: %s", before)
	}
	// On a busy machine, the first address may take so long that the next one is dialed.
	waittest.Until(t, "an address that led nowhere is not tried first again", func() bool {
		before = tried()
		for what, got := range map[string]string{
			"TLS": x.secure("[2a00:dead::1]:443", "both.site.example"), "HTTP": x.plain("[2a00:dead::1]:80", get("both.site.example")),
			"SSH": x.plain("[2a00:dead::1]:22", get("both.site.example")),
		} {
			if got != want {
				t.Fatalf("%s: %s, want %s", what, got, want)
			}
		}
		return tried() == before
	})
	x.Host.Exec("ip", "-6", "route", "del", "default")
	if got := x.lookupType(dns.TypeAAAA, "both.site.example") + " " + x.lookup("both.site.example"); got != "none "+x.site.String() {
		t.Errorf("without an IPv6 default route, addresses are %s", got)
	}
}

// TestEgressBlocksPrivilegedContainer checks that a container with all privileges can send no packet to a destination
// that is not allowed, and no DNS query for a name that is not allowed.
func TestEgressBlocksPrivilegedContainer(t *testing.T) {
	t.Parallel()
	x := confinedWorld(t, "site.example")
	x.answers("site.example")
	for _, kind := range []string{"tcp", "udp"} { // Start servers that listen on all addresses of the host.
		if kind == "tcp" {
			l, err := net.Listen("tcp", ":7777")
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = l.Close() }()
			continue
		}
		l, err := net.ListenPacket("udp", ":7777")
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			_ = l.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
			if _, from, err := l.ReadFrom(make([]byte, 100)); err == nil {
				t.Errorf("the host heard a datagram from %s", from)
			}
			_ = l.Close()
		}()
	}
	for _, to := range []string{"10.5.0.1:7777", "192.0.2.1:7777", "[fd00:5::1]:7777", "10.5.0.1:4796", "192.0.2.9:22", "169.254.169.254:80",
		"93.184.215.15:22", "[" + other6 + "]:443"} {
		if got := x.withShortTimeout().plain(to, get("other.example")); got != "refused" && got != "403" {
			t.Errorf("TCP to %s: %s", to, got)
		}
	}
	send := func(network, to string, b []byte) {
		t.Helper()
		c, err := x.dial(t.Context(), network, to)
		if err != nil {
			t.Errorf("%s %s: %v", network, to, err)
			return
		}
		defer func() { _ = c.Close() }()
		for range 3 {
			_, _ = c.Write(b) // the firewall's rejection may appear as an error here
		}
	}
	for _, to := range []string{"10.5.0.1:7777", "192.0.2.1:7777", "93.184.215.15:443", "93.184.215.15:123", "93.184.215.15:53", "169.254.169.254:53",
		"[" + other6 + "]:443", "[" + other6 + "]:53"} {
		send("udp", to, []byte("secret"))
	}
	// Send TCP segments that belong to no connection: ACK, FIN, RST, and no flags.
	for _, flags := range []byte{0x10, 0x11, 0x04, 0x00} {
		send("ip4:6", "93.184.215.15", []byte{0x30, 0x39, 0, 22, 0, 0, 0, 1, 0, 0, 0, 1, 0x50, flags, 1, 0, 0, 0, 0, 0})
	}
	for _, proto := range []string{"ip4:1", "ip4:4", "ip4:47", "ip4:50", "ip4:132", "ip4:253"} {
		send(proto, "93.184.215.15", []byte{8, 0, 0xf7, 0xff, 0, 0, 0, 0, 's', 'e', 'c', 'r', 'e', 't', 0, 0})
	}
	// Neighbor discovery belongs to no tracked connection.
	for _, kind := range []byte{128, 133, 135, 136, 137, 143} {
		send("ip6:58", other6, append([]byte{kind, 0, 0, 0}, make([]byte, 20)...))
	}
	for _, name := range []string{"secret.other.example", "secret.site.example"} {
		if got := x.lookup(name); got != "none" {
			t.Errorf("%s: %s", name, got)
		}
	}
	for _, name := range []string{"secret.site.example", "secret.other.example"} { // These DNS queries use TCP.
		if got := resolve(x.NS["box"], "tcp", "9.9.9.9:53", name, dns.TypeTXT, x.wait); got != "none" && got != "failed" {
			t.Errorf("TXT of %s: %s", name, got)
		}
	}
	if out, _ := x.forge("forged.example"); strings.Contains(out, "forged.example") || !strings.Contains(out, "secret.other.example") {
		t.Errorf("a station of the LAN asks as the container:\n%s", out)
	}
	// Connect once more, so that all earlier packets have arrived or been dropped.
	if got := x.secure("93.184.215.14:443", "site.example"); got != "site.example at 93.184.215.14" {
		t.Error(got)
	}
	if seen := x.Outside.Exec("nft", "list", "chain", "inet", "seen", "in"); strings.Count(seen, "counter packets 0 ") != 2 {
		t.Errorf("packets have left:\n%s", seen)
	}
	if b, err := os.ReadFile(x.queries); err != nil || strings.Contains(string(b), "secret") || !strings.Contains(string(b), "site.example") {
		t.Errorf("questions have left: %v\n%s", err, b)
	}
	x.survives(syscall.SIGTERM)
	x.survives(syscall.SIGKILL)
}

// forge sends a DNS query from the LAN with the container's source address, and returns the list of refusals.
func (x *internet) forge(name string) (string, int) {
	x.t.Helper()
	x.Host.Exec("sysctl", "-qw", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.lan0.rp_filter=0")
	x.Outside.Exec("sh", "-ec", "ip addr add 10.5.0.2 dev lo; ip route add 10.5.0.1 via 192.0.2.1")
	var conn net.Conn
	var err error
	x.Outside.Do(func() {
		conn, err = net.DialUDP("udp", &net.UDPAddr{IP: net.IPv4(10, 5, 0, 2)}, &net.UDPAddr{IP: net.IPv4(10, 5, 0, 1), Port: datapath.NamesPort})
	})
	if err != nil {
		x.t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	client := dns.Client{Timeout: window}
	if answer, _, err := client.ExchangeWithConn(new(dns.Msg).SetQuestion(name+".", dns.TypeA), &dns.Conn{Conn: conn}); err == nil {
		x.t.Errorf("the forged query got an answer: %v", answer)
	}
	x.Outside.Exec("ip", "addr", "del", "10.5.0.2/32", "dev", "lo")
	x.lookup("site.example") // The plugin handles this query after the forged one.
	return x.command("status", "refused")
}

// TestEgressClosesAgainAfterRulesetFlush checks that packets that leave while another program has removed the firewall
// and the routing rules open no path for later packets.
func TestEgressClosesAgainAfterRulesetFlush(t *testing.T) {
	t.Parallel()
	x := confinedWorld(t, "site.example")
	x.answers("site.example")
	host, err := net.ListenPacket("udp", "192.0.2.1:7777")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = host.Close() }()
	var all []net.Conn
	for _, to := range []string{"93.184.215.15:443", "[" + other6 + "]:443", "192.0.2.1:7777"} {
		c, err := x.dial(t.Context(), "udp", to)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		all = append(all, c)
	}
	seen := func() (n int) {
		for range all { // send repeatedly, because a socket reports the firewall's rejection only on a later write
			for _, c := range all {
				_, _ = c.Write([]byte("secret"))
			}
		}
		for _, f := range strings.Split(x.Outside.Exec("nft", "list", "chain", "inet", "seen", "in"), "counter packets ")[1:] {
			var k int
			_, _ = fmt.Sscan(f, &k)
			n += k
		}
		// The host sends itself a datagram, which marks the end of the container's datagrams in the socket's queue.
		if _, err := host.WriteTo([]byte("end"), host.LocalAddr()); err != nil {
			t.Fatal(err)
		}
		_ = host.SetReadDeadline(time.Now().Add(waittest.Timeout))
		for b := make([]byte, 10); ; n++ {
			size, _, err := host.ReadFrom(b)
			if err != nil {
				t.Fatal(err)
			}
			if string(b[:size]) == "end" {
				return n
			}
		}
	}
	if n := seen(); n != 0 {
		t.Fatalf("%d packets have left", n)
	}
	x.Freeze(t) // Freeze the plugin, so that it cannot restore the rules before a packet is sent.
	x.Host.Exec("nft", `flush ruleset; table inet other {chain out {type nat hook postrouting priority 100; masquerade;};}`)
	x.Sh("host", "ip -4 rule del priority 999; ip -6 rule del priority 999")
	waittest.Until(t, "packets leave without rules", func() bool { return seen() > 0 })
	x.Thaw(t)
	x.answers("site.example")
	before := seen()
	if n := seen(); n > before {
		t.Errorf("%d packets have left behind others", n-before)
	}
}

// TestEgressLimitsConnectionsPerContainer checks that a container that opens as many connections as it can leaves
// enough file descriptors for the plugin and for another container. It can connect again once it has closed its
// connections.
func TestEgressLimitsConnectionsPerContainer(t *testing.T) {
	t.Parallel()
	x := confinedWorld(t, "site.example,192.0.2.9:22")
	x.Stop(t)
	x.restart("sh", "-c", `ulimit -n 1024; exec "$0" "$@"`)
	x.beside()
	greedy, modest := x.NS["box"], x.NS["next"]
	modest.Exec("sh", "-ec", "ip route add 0.0.0.0/1 via 10.5.0.1; ip route add 128.0.0.0/1 via 10.5.0.1")
	var open []net.Conn
	for n := range 200 { // Open incomplete ClientHellos and HTTP requests, and connections to an address.
		c, err := x.dial(t.Context(), "tcp", []string{"93.184.215.14:443", "93.184.215.14:80", "192.0.2.9:22"}[n%3])
		if err != nil {
			continue // The connection exceeded the limit.
		}
		defer func() { _ = c.Close() }()
		_, _ = c.Write([]byte{22, 3, 1})
		open = append(open, c)
	}
	if got := x.secure("93.184.215.14:443", "site.example"); got != "refused" {
		t.Errorf("one connection more: %s", got)
	}
	if files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", x.Process.Pid)); err != nil || len(files) > 1024/4+100 {
		t.Errorf("%d files are open, %v", len(files), err)
	}
	x.NS["box"] = modest
	if got := x.lookup("site.example") + x.secure("93.184.215.14:443", "site.example"); got != "93.184.215.14site.example at 93.184.215.14" {
		t.Errorf("another container: %s", got)
	}
	x.NS["box"] = greedy
	for _, c := range open {
		_ = c.Close()
	}
	waittest.Until(t, "closed connections no longer count", func() bool { return x.secure("93.184.215.14:443", "site.example") != "refused" })
}

// beside starts a second container on the network and returns its HTTP response, on a host that filters bridged frames.
func (x *internet) beside() string {
	x.Host.Exec("sysctl", "-qw", "net.bridge.bridge-nf-call-iptables=1")
	x.Connect("next", "cage", "10.5.0.3", "")
	var l net.Listener
	var err error
	x.NS["next"].Do(func() { l, err = net.Listen("tcp", ":80") })
	if err != nil {
		x.t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprintf(w, "%s at 10.5.0.3", r.Host) })}
	go func() { _ = s.Serve(l) }()
	x.t.Cleanup(func() { _ = s.Close() })
	return x.plain("10.5.0.3:80", get("x"))
}

// restart starts the plugin again, through a wrapper command if one is given.
func (x *internet) restart(by ...string) {
	x.t.Helper()
	args := slices.Concat(by, x.Args)
	cmd := exec.Command(args[0], args[1:]...)
	x.Plugin = servetest.StartCommand(x.t, x.StateDir, cmd)
	x.answers("site.example")
}

// survives checks that egress stays closed while the plugin is down, and works as before after its restart.
func (x *internet) survives(end os.Signal) {
	x.t.Helper()
	t := x.t
	c, err := x.dial(t.Context(), "tcp", "93.184.215.14:80")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_ = x.Process.Signal(end)
	<-x.Ended
	_ = c.SetDeadline(time.Now().Add(window))
	if got := say(c, get("site.example")); got != "refused" {
		t.Errorf("a connection lives on: %s", got)
	}
	if got := x.withShortTimeout().lookup("site.example"); got != "failed" {
		t.Errorf("DNS without the plugin: %s", got)
	}
	for _, to := range []string{"93.184.215.14:443", "93.184.215.14:80", "93.184.215.15:22"} {
		if c, err := x.withShortTimeout().dial(t.Context(), "tcp", to); err == nil {
			_ = c.Close()
			t.Errorf("%s is open without the plugin", to)
		}
	}
	x.restart()
	if got := x.secure("93.184.215.14:443", "site.example") + x.secure("93.184.215.14:443", "other.example"); got != "site.example at 93.184.215.14refused" {
		t.Errorf("after the start: %s", got)
	}
}

// TestEgressAllowsListedSubnetsDirectly checks that allowed subnets are reached directly, by every protocol. The host
// is closed unless its own address is listed. An overlay network has the same rules if weft provides its egress.
func TestEgressAllowsListedSubnetsDirectly(t *testing.T) {
	t.Parallel()
	x := confinedWorld(t, "93.184.215.0/28,192.0.2.0/24,192.0.2.9:8443,*.site.example")
	x.answers("a.site.example")
	for _, at := range []string{"192.0.2.1:7777", "10.5.0.1:7777"} {
		l, err := net.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.NotFoundHandler()}}
		server.Start()
		t.Cleanup(server.Close)
	}
	x.Network("wide", 6, `"com.docker.network.generic":{"mode":"overlay","vni":"66","egress":"driver","egress_allow":"192.0.2.1,10.5.0.0/16,site.example"}`)
	for _, c := range []struct{ what, got, want string }{
		{"an address", x.secure("93.184.215.15:8443", "other.example"), "other.example at 93.184.215.15"},
		{"the LAN", x.plain("192.0.2.9:22", get("x")), "x at 192.0.2.9"},
		{"the host, in a subnet", x.withShortTimeout().open("192.0.2.1:7777"), "closed"},
		{"the gateway", x.withShortTimeout().open("10.5.0.1:7777"), "closed"},
		{"a name on the LAN", x.lookup("lan.site.example"), "192.0.2.9"},
		{"a name of the host, in a subnet", x.lookup("host.site.example"), "none"},
		{"outside the subnet", x.withShortTimeout().open("169.254.169.254:22"), "closed"},
		{"DNS of that server itself", x.lookup("site.example"), "none"},
		{"overlay: nothing else", x.withShortTimeout().wide("93.184.215.15:22"), "closed"},
		{"overlay: the host, listed", x.wide("192.0.2.1:7777"), "open"},
		{"overlay: the host, in a subnet", x.withShortTimeout().wide("10.5.0.1:7777"), "closed"},
		{"overlay: a name", x.secure("93.184.215.15:443", "site.example"), "site.example at 93.184.215.14"},
	} {
		if c.got != c.want {
			t.Errorf("%s: %s, want %s", c.what, c.got, c.want)
		}
	}
}

// open reports whether a port is "open" or "closed". It sends a request, because the proxy accepts a connection
// before it refuses it.
func (x *internet) open(to string) string {
	if x.plain(to, get("x")) == "refused" {
		return "closed"
	}
	return "open"
}

// wide reports whether a port is open for a container on the overlay network "wide". That container replaces "box" from
// then on.
func (x *internet) wide(to string) string {
	if x.NS["far"] == nil {
		x.Connect("far", "wide", "10.6.0.2", "")
		x.Sh("far", "ip route add 0.0.0.0/1 via 10.6.0.1; ip route add 128.0.0.0/1 via 10.6.0.1")
		x.NS["box"] = x.NS["far"]
	}
	return x.open(to)
}

// command runs a command of weft on the host, with the fake engine.
func (x *internet) command(words ...string) (string, int) {
	x.t.Helper()
	cmd := servetest.Command(words...)
	cmd.Env = servetest.Env("DOCKER_HOST=unix://" + x.EngineSocket)
	code, out, errs := x.RunCommand(x.t, cmd)
	return out + errs, code
}

// explain returns what weft explain says about a destination of the container.
func (x *internet) explain(target string, flags ...string) string {
	x.t.Helper()
	out, _ := x.command(append([]string{"explain", "box", target}, flags...)...)
	return out
}
