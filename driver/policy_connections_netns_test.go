package driver

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// recorded returns the list of the host's network.
func (p policed) recorded(t *testing.T) connections.Network {
	t.Helper()
	list, err := p.d.recorder.Connections(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return list[0]
}

// keepReading reads the kernel's entries until the test ends, as the plugin does. On a slow machine, they would expire.
func (p policed) keepReading(t *testing.T) {
	t.Helper()
	var reader sync.WaitGroup
	reader.Go(func() { _ = p.d.recorder.Run(t.Context()) })
	t.Cleanup(reader.Wait)
}

// verdictLines returns one line for each different connection, such as "10.1.0.10 10.1.0.11 tcp 80 true".
func verdictLines(n connections.Network) (lines []string) {
	for _, c := range n.Connections {
		lines = append(lines, fmt.Sprint(c.From.Address, " ", c.To.Address, " ", c.Service(), " ", c.Allowed))
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// The list has exactly the traffic of the test, in both IP families, and with the verdicts that the packets got.
func TestRecordedVerdictsEqualWhatPacketsDid(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{
		"policy": "closed",
		"com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected", "com.docker.network.bridge.gateway_mode_ipv6": "nat-unprotected",
		"allow": "web -> api tcp 80 udp 54 icmp; lan -> web tcp 80; api -> internet tcp 80; api -> host tcp 81",
	}, map[string]string{"web": "web", "api": "api"})
	allowed := []string{
		"web api tcp 80", "web api udp 54", "web api icmp 0", "lan web tcp 80", "host web tcp 80", "api internet tcp 80", "api host tcp 81",
		"web host icmp 0", "api host icmp 0", "web host udp 53", "api host udp 53",
	}
	containers, outside := []string{"web", "api"}, []string{"host", "lan", "internet"}
	p.keepReading(t)
	var want []string
	for a, from := range p.all {
		for b, to := range p.all {
			if a == b || slices.Contains(outside, a) && slices.Contains(outside, b) {
				continue
			}
			for _, what := range []string{"tcp 80", "tcp 81", "udp 53", "udp 54", "icmp 0"} {
				service, verdict := what, slices.Contains(allowed, a+" "+b+" "+what)
				if what == "icmp 0" {
					service = "icmp"
				}
				want = append(want, fmt.Sprint(from.v4, " ", to.v4, " ", service, " ", verdict), fmt.Sprint(from.v6, " ", to.v6, " ", service, " ", verdict))
			}
		}
	}
	slices.Sort(want)
	// On a slow machine, a probe that expects no reply can give up before it has sent its packet.
	waittest.For(t, "the list has the traffic", func() error {
		p.matrix(t, containers, slices.Concat(containers, outside), allowed...)
		p.matrix(t, outside, containers, allowed...)
		if diff := cmp.Diff(want, verdictLines(p.recorded(t))); diff != "" {
			return fmt.Errorf("the traffic (-) and the list (+):\n%s", diff)
		}
		return nil
	})
}

func TestScanHidesNoConnectionOfAnotherContainer(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"deny": "scanner -> * udp"}, map[string]string{"db": "db", "scanner": "scanner", "web": "web"})
	db, scanner, web := p.all["db"], p.all["scanner"], p.all["web"]
	p.keepReading(t)
	if !scanner.reaches(t, "tcp", db.v4+":80", true) { // The scan must not wait for ARP.
		t.Fatal("the scanner does not reach db")
	}
	scanner.ns.Do(func() {
		c, err := net.ListenUDP("udp4", nil)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = c.Close() }()
		for port := 1; port <= 65535; port++ {
			_, _ = c.WriteToUDP(nil, &net.UDPAddr{IP: net.ParseIP(db.v4), Port: port})
		}
	})
	for port := 61001; port <= 61020; port++ { // Over its rate, the scanner must not make db look like a client.
		echoes(scanner.connectToEcho(t, db, strconv.Itoa(port)), waittest.Timeout)
	}
	if !web.reaches(t, "tcp", db.v4+":80", true) {
		t.Fatal("web does not reach db")
	}
	attempts, err := p.kernel.Attempts(t.Context())
	if err != nil || len(attempts) > 2000 {
		t.Errorf("the kernel has %d entries: %v", len(attempts), err)
	}
	n := p.recorded(t)
	if !slices.Contains(verdictLines(n), web.v4+" "+db.v4+" tcp 80 true") {
		t.Errorf("the connection of web is missing among %d", len(n.Connections))
	}
	if i := slices.IndexFunc(n.Connections, func(c connections.Connection) bool { return c.From.Address.String() == db.v4 }); i >= 0 {
		t.Errorf("db is listed as a client: %+v", n.Connections[i])
	}
	if len(n.LimitedClients) != 1 || !slices.Equal(n.LimitedClients[0].Groups, []string{"scanner"}) {
		t.Errorf("limited clients: %v", n.LimitedClients)
	}
}

// Connections that are older than the recording appear, also if their ports do not show which end is the server.
func TestOpenConnectionAppearsOnceItCarriesAPacket(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"fastpath": "true"}, map[string]string{"api": "", "web": ""})
	web := p.all["web"]
	var open []net.Conn
	var want []string
	for _, server := range []testPeer{p.all["api"], p.all["lan"]} {
		for _, port := range []string{"5432", "61001"} {
			open = append(open, web.connectToEcho(t, server, port))
			want = append(want, web.v4+" "+server.v4+" tcp "+port+" true")
		}
	}
	p.ok("Record", p.d.recorder.Record(t.Context(), net1, connections.MaxDuration))
	if n := p.recorded(t); len(n.Connections) > 0 || !n.FastPathOff {
		t.Errorf("before any packet: %+v", n)
	}
	for _, c := range open {
		if !echoes(c, waittest.Timeout) {
			t.Errorf("the recording has cut the connection to %s", c.RemoteAddr())
		}
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, verdictLines(p.recorded(t))); diff != "" {
		t.Errorf("the connections (-) and the list (+):\n%s", diff)
	}
}

// connectToEcho opens a TCP connection to a new server that returns what it gets.
func (s testPeer) connectToEcho(t *testing.T, server testPeer, port string) (client net.Conn) {
	t.Helper()
	var l net.Listener
	var err error
	server.ns.Do(func() { l, err = (&net.ListenConfig{}).Listen(t.Context(), "tcp", server.v4+":"+port) })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	s.ns.Do(func() {
		client, err = (&net.Dialer{Timeout: waittest.Timeout}).DialContext(t.Context(), "tcp", l.Addr().String())
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer func() { _ = accepted.Close() }()
		_, _ = io.Copy(accepted, accepted)
	}()
	return client
}
