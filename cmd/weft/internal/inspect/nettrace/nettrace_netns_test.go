package nettrace

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// routed is a host that forwards between two containers.
type routed struct {
	t          *testing.T
	host       *netnstest.NS
	a, b       *netnstest.NS
	here, from *Namespace
}

var addrA, addrB = netip.MustParseAddr("10.1.0.2"), netip.MustParseAddr("10.2.0.2")

func newRouted(t *testing.T) *routed {
	t.Helper()
	r := &routed{t: t, host: netnstest.Enter(t), a: netnstest.New(t), b: netnstest.New(t)}
	r.host.Exec("sh", "-ec", `sysctl -qw net.ipv4.ip_forward=1
		ip link add ha type veth peer name ca; ip addr add 10.1.0.1/24 dev ha; ip link set ha up
		ip link add hb type veth peer name cb; ip addr add 10.2.0.1/24 dev hb; ip link set hb up`)
	r.a.Take("ca", "eth0", netip.PrefixFrom(addrA, 24))
	r.b.Take("cb", "eth0", netip.PrefixFrom(addrB, 24))
	r.a.Gateway(netip.MustParseAddr("10.1.0.1"))
	r.b.Gateway(netip.MustParseAddr("10.2.0.1"))
	r.here = currentNamespace(t)
	r.a.Do(func() { r.from = currentNamespace(t) })
	return r
}

// awaitForwarding waits until container a reaches container b, because a link that was just set up may drop frames.
func (r *routed) awaitForwarding() {
	r.t.Helper()
	waittest.For(r.t, "a reaches b", func() error {
		_, err := r.a.Output("busybox", "ping", "-c1", "-W1", addrB.String())
		return err
	})
}

func currentNamespace(t *testing.T) *Namespace {
	t.Helper()
	p, err := Here()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// send sends a probe from container a, and returns what the host's chains did with the probe. If deadEnd is not empty,
// send stops waiting for a reply once the trace shows that path.
func (r *routed) send(b Probe, deadEnd string) (Outcome, []Seen) {
	r.t.Helper()
	var err error
	if b.Port, err = r.from.Port(); err != nil {
		r.t.Fatal(err)
	}
	b.From, b.To = addrA, addrB
	trace, err := r.here.Trace(b)
	if err != nil {
		r.t.Fatal(err)
	}
	defer trace.Close()
	ctx, stop := context.WithTimeout(r.t.Context(), waittest.Timeout)
	defer stop()
	if b.Proto == "tcp" { // the trace must ignore another connection from the same port
		other, stop := context.WithTimeout(ctx, 50*time.Millisecond)
		o := b
		o.At = 81
		if _, _, err := r.from.Send(other, o); err != nil {
			r.t.Fatal(err)
		}
		stop()
	}
	var got Outcome
	sent := make(chan error, 1)
	go func() {
		var err error
		got, _, err = r.from.Send(ctx, b)
		sent <- err
	}()
	var seen []Seen
	readTrace := func() {
		more, err := trace.Seen()
		if err != nil {
			r.t.Fatal(err)
		}
		seen = append(seen, more...)
	}
	if deadEnd != "" {
		waittest.For(r.t, "the path "+deadEnd, func() error {
			readTrace()
			if path(seen) != deadEnd {
				return errors.New(path(seen))
			}
			return nil
		})
		stop()
	}
	if err := <-sent; err != nil {
		r.t.Fatal(err)
	}
	readTrace()
	return got, seen
}

func path(seen []Seen) string {
	var out []string
	for _, s := range seen {
		name := s.Hook
		if name == "" {
			name = s.Family + " " + s.Table + " " + s.Chain
		}
		if s.Dropped {
			name += " drops"
		}
		if s.Back {
			name = "<" + name
		}
		out = append(out, name)
	}
	return strings.Join(out, ", ")
}

func TestTraceShowsHooksPassedAndDroppingChain(t *testing.T) {
	r := newRouted(t)
	r.awaitForwarding()
	const there, back = "arrived, forwarding, forwarded, left", "<arrived, <forwarding, <forwarded, <left"
	for _, c := range []struct {
		name  string
		rules string
		probe Probe
		want  Outcome
		path  string
	}{
		{"nothing listens", "", Probe{Proto: "tcp", At: 80}, Refused, there + ", " + back},
		{"ping", "", Probe{Proto: "icmp"}, Answered, there + ", " + back},
		{"policy", "nft add chain ip f FORWARD '{ type filter hook forward priority 0; policy drop; }'",
			Probe{Proto: "icmp"}, Silent, "arrived, forwarding, ip f FORWARD drops"},
		{"rule for answers", "nft add chain ip f FORWARD '{ type filter hook forward priority 0; }'; nft add rule ip f FORWARD icmp type echo-reply drop",
			Probe{Proto: "icmp"}, Silent, there + ", <arrived, <forwarding, <ip f FORWARD drops"},
		{"another connection from the same port, traced by somebody else",
			"nft add chain ip f everybody '{ type filter hook prerouting priority -500; }'; nft add rule ip f everybody meta nftrace set 1; " +
				"nft add chain ip f FORWARD '{ type filter hook forward priority 0; }'; nft add rule ip f FORWARD tcp dport 81 drop",
			Probe{Proto: "tcp", At: 80}, Refused, there + ", " + back},
		{"legacy", "iptables-legacy -A FORWARD -j DROP", Probe{Proto: "icmp"}, Silent, "arrived, forwarding"},
	} {
		r.host.Exec("sh", "-ec", "nft add table ip f; "+c.rules)
		deadEnd := ""
		if c.want == Silent {
			deadEnd = c.path
		}
		got, seen := r.send(c.probe, deadEnd)
		if got != c.want || path(seen) != c.path {
			t.Errorf("%s: %s, %s\nwant %s, %s", c.name, got, path(seen), c.want, c.path)
		}
		if left := r.host.Exec("nft", "list", "tables"); strings.Contains(left, "weft-explain") {
			t.Errorf("%s: after the trace, there are\n%s", c.name, left)
		}
		r.host.Exec("sh", "-ec", "nft delete table ip f; iptables-legacy -F")
	}
}

func TestViewReadsLinksAndRouteOfNamespace(t *testing.T) {
	r := newRouted(t)
	v, err := r.from.View(t.Context(), addrA, addrB)
	if err != nil {
		t.Fatal(err)
	}
	eth0, ok := v.With(addrA)
	if !ok || eth0.Name != "eth0" || !eth0.Up || !eth0.Carrier || eth0.Kind != "veth" || v.Route.Link != eth0.Index || v.Route.Via.String() != "10.1.0.1" {
		t.Errorf("from the container: %+v, %+v", eth0, v.Route)
	}
	h, err := r.here.View(t.Context(), netip.Addr{}, addrB)
	if err != nil {
		t.Fatal(err)
	}
	if l, ok := h.Link(eth0.Peer); !ok || l.Name != "ha" || !h.Forwards {
		t.Errorf("the host's end of eth0 is %+v", l)
	}
	if v, err := r.from.View(t.Context(), netip.Addr{}, netip.MustParseAddr("fd00::1")); err != nil || v.Route.Error != "no route" {
		t.Errorf("a route that is not there: %+v, %v", v.Route, err)
	}
}

func TestListenersAreTheSocketsThatWait(t *testing.T) {
	read := func(table, local, state string) ([]Listener, error) {
		const head = "  sl  local_address rem_address   st\n"
		line := "   0: " + local + " 00000000:0000 " + state + " 00000000:00000000 00:00000000 00000000 0 0 1 2 0 0\n"
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{"net/" + table: {Data: []byte(head + line)}}); err != nil {
			t.Fatal(err)
		}
		return listeners(dir)
	}
	for _, c := range []struct{ table, local, state, want string }{
		{"tcp", "0100007F:1F90", "0A", "[{tcp 127.0.0.1:8080}]"},
		{"tcp", "0100007F:1F91", "01", "[]"},
		{"tcp6", "00000000000000000000000000000000:0050", "0A", "[{tcp [::]:80}]"},
		{"tcp6", "0000000000000000FFFF00000100007F:0050", "0A", "[{tcp 127.0.0.1:80}]"},
		{"udp", "00000000:0035", "07", "[{udp 0.0.0.0:53}]"},
	} {
		list, err := read(c.table, c.local, c.state)
		if err != nil || fmt.Sprint(list) != c.want {
			t.Errorf("%v, %v, want %s", list, err, c.want)
		}
	}
	if _, err := read("tcp", "01:xx", "0A"); err == nil {
		t.Error("an unreadable address is accepted")
	}
}

// Chain names are sanitized, because a container chooses its own chain names and they appear in suggested commands.
func TestChainNamesAreSanitizedForTheShell(t *testing.T) {
	for name, want := range map[string]string{"DOCKER-USER": "DOCKER-USER", "ufw6.x_1": "ufw6.x_1", "a;rm -r $HOME\nDo: b": "a_rm_-r__HOME_Do__b", "é": "_"} {
		if got := sanitize(name); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}

func TestViewTakesAnyIPv6ForwardingValueButZeroForOn(t *testing.T) {
	r := newRouted(t)
	for value, want := range map[string]bool{"0": false, "1": true, "2": true} {
		r.host.Exec("sysctl", "-qw", "net.ipv6.conf.all.forwarding="+value)
		v, err := r.here.View(t.Context(), netip.Addr{}, netip.MustParseAddr("fd00::1"))
		if err != nil || v.Forwards != want {
			t.Errorf("with the value %s: forwards %t, %v", value, v.Forwards, err)
		}
	}
}
