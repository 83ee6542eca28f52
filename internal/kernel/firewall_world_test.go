package kernel

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// world is a host with every kind of network, weft's and an engine's, and two neighbors outside:
// "out" behind eth0 and "far" behind eth1.
type world struct {
	t    *testing.T
	host *netnstest.NS
	ns   map[string]*netnstest.NS
	addr map[string][2]netip.Addr // the IPv4 and the IPv6 address of each namespace
	fw   *nft.Firewall
	hook *nft.Hook

	starting []func() // functions that wait for the links and addresses added since the last call of settle
	runs     int

	mu    sync.Mutex
	heard map[string]bool // a key "server client text" for every datagram that arrived
}

// nets are the bridges, by the number n in their subnets: 10.n.0.0/24 and fd00:n::/64, with gateway
// 1 and containers from 2 on. A container's name is the first letter and a number.
var nets = []struct {
	n          int
	link       string
	containers int
}{
	{1, "wfa", 2},     // an ordinary network
	{2, "wfb", 1},     // a second ordinary network
	{3, "wfi", 2},     // an internal network
	{4, "wfc", 2},     // a network with ICC off
	{5, "wfo", 1},     // a network in gateway mode nat-unprotected
	{6, "wfr", 1},     // a routed network with one exposed port
	{7, "wfs", 1},     // a network with source NAT to a fixed address
	{8, "docker0", 1}, // another program's network
	{9, "brn", 1},     // another program's internal network
}

// bridgeFilters returns the settings of br_netfilter that a test sweeps.
func bridgeFilters(t *testing.T) []bool {
	t.Helper()
	return tiertest.Size(t, []bool{true, false}, []bool{true})
}

func quiet() *logrus.Logger {
	l := logrus.New()
	l.SetOutput(io.Discard)
	return l
}

// newWorld builds the test topology and enters the host's namespace. It must run on the test's own goroutine.
func newWorld(t *testing.T, bridgeNF bool) *world {
	t.Helper()
	w := &world{t: t, host: netnstest.Enter(t), ns: map[string]*netnstest.NS{"": nil}, addr: map[string][2]netip.Addr{}, heard: map[string]bool{}}
	w.ns["host"] = w.host
	w.sysctl("ipv4/ip_forward", "1")
	w.sysctl("ipv6/conf/all/forwarding", "1")
	w.sysctl("ipv6/conf/default/accept_dad", "0")
	netnstest.FilterBridges(w.t, bridgeNF)
	for i, out := range []string{"out", "far"} {
		w.neighbor(out, fmt.Sprintf("eth%d", i), 200+i)
	}
	w.host.Exec("ip", "addr", "add", "10.200.0.5/24", "dev", "eth0") // the fixed address for source NAT
	w.host.Exec("ip", "addr", "add", "fd00:200::5/64", "dev", "eth0", "nodad", "preferred_lft", "0")
	for _, n := range nets {
		w.bridge(n.link, n.n)
		w.sysctl("ipv4/conf/"+n.link+"/route_localnet", "1")
		for c := range n.containers {
			name := fmt.Sprintf("%c%d", n.link[len(n.link)-1], c+1)
			if n.link == "docker0" {
				name = "e1"
			}
			w.container(name, n.link, n.n, c+2)
			if n.link == "wfc" {
				w.must(netlink.LinkSetIsolated(w.link("h-"+name), true))
			}
		}
	}
	var err error
	if w.fw, err = nft.NewFirewall(quiet(), "weft", nil); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.fw.Close)
	w.hook = nft.NewHook(quiet(), "weft")
	w.settle()
	return w
}

// settle waits until new links and addresses work, so that no packet is lost for another reason than the firewall.
func (w *world) settle() {
	w.t.Helper()
	for _, wait := range w.starting {
		wait()
	}
	w.starting = nil
}

func (w *world) sysctl(name, value string) {
	w.t.Helper()
	if err := os.WriteFile("/proc/sys/net/"+name, []byte(value), 0); err != nil {
		w.t.Fatal(err)
	}
}

func subnet(n, last int) [2]netip.Prefix {
	return [2]netip.Prefix{
		netip.MustParsePrefix(fmt.Sprintf("10.%d.0.%d/24", n, last)),
		netip.MustParsePrefix(fmt.Sprintf("fd00:%d::%d/64", n, last)),
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// link returns a link of the host.
func (w *world) link(name string) netlink.Link {
	w.t.Helper()
	l, err := netlink.LinkByName(name)
	w.must(err)
	return l
}

// addGateway adds a link to the host, with the gateway addresses of subnet number n. It uses netlink, because the
// topology has too many links to run ip for each.
func (w *world) addGateway(l netlink.Link, n int) {
	w.t.Helper()
	w.must(netlink.LinkAdd(l))
	for _, p := range subnet(n, 1) {
		a, err := netlink.ParseAddr(p.String())
		w.must(err)
		if p.Addr().Is6() {
			a.Flags = unix.IFA_F_NODAD
		}
		w.must(netlink.AddrAdd(l, a))
	}
	w.must(netlink.LinkSetUp(l))
}

// vethPair returns a pair whose other end is called "peer".
func vethPair(name string) *netlink.Veth {
	v := netlink.NewVeth(netlink.NewLinkAttrs())
	v.Name, v.PeerName = name, "peer"
	return v
}

func (w *world) bridge(link string, n int) {
	w.t.Helper()
	b := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
	b.Name = link
	w.addGateway(b, n)
}

// groupBridges puts the bridges of weft's networks into weft's link group, by which the firewall knows their
// established connections.
func (w *world) groupBridges() {
	w.t.Helper()
	w.host.Do(func() {
		links, err := netlink.LinkList()
		w.must(err)
		for _, l := range links {
			if l.Type() == "bridge" && strings.HasPrefix(l.Attrs().Name, "wf") {
				w.must(netlink.LinkSetGroup(l, int(datapath.Group)))
			}
		}
	})
}

// neighbor adds a namespace at the other end of a link of the host.
func (w *world) neighbor(name, link string, n int) {
	w.t.Helper()
	w.ns[name] = netnstest.New(w.t)
	w.addGateway(vethPair(link), n)
	w.take(name, link, n, 2)
}

func (w *world) container(name, link string, n, last int) {
	w.t.Helper()
	w.ns[name] = netnstest.New(w.t)
	port := vethPair("h-" + name)
	w.must(netlink.LinkAdd(port))
	w.must(netlink.LinkSetMaster(port, w.link(link)))
	w.must(netlink.LinkSetUp(port))
	w.must(netlink.LinkSetHairpin(port, true))
	w.starting = append(w.starting, func() { awaitLinkUp(w.t, w.host, "h-"+name) })
	w.take(name, link, n, last)
}

// take moves the link "peer" into a namespace whose gateway is on the host's link.
func (w *world) take(name, link string, n, last int) {
	w.t.Helper()
	p, gw := subnet(n, last), subnet(n, 1)
	w.ns[name].Take("peer", "eth0", p[0], p[1])
	w.ns[name].Gateway(gw[0].Addr())
	w.ns[name].Gateway(gw[1].Addr())
	w.addr[name] = [2]netip.Addr{p[0].Addr(), p[1].Addr()}
	w.serve(name, 8080)
	w.serve(name, 8081)
	w.starting = append(w.starting, func() {
		awaitLinkUp(w.t, w.ns[name], "eth0")
		awaitLinkUp(w.t, w.host, link)
		w.ns[name].Do(func() { awaitLocal(w.t, p[1].Addr()) })
		awaitLocal(w.t, gw[1].Addr())
	})
}

// serve replies to TCP and UDP requests with the server's name, the port and the client's address.
func (w *world) serve(name string, port int) {
	w.t.Helper()
	w.ns[name].Do(func() {
		l, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
		if err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(func() { _ = l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = fmt.Fprintf(c, "%s %d %s", name, port, c.RemoteAddr())
				_ = c.Close()
			}
		}()
		// A wildcard socket would reply from another address of the host.
		on := []netip.Addr{{}}
		if name == "host" {
			on = []netip.Addr{subnet(200, 1)[0].Addr(), subnet(200, 1)[1].Addr(), netip.IPv6Loopback(), netip.MustParseAddr("127.0.0.1")}
		}
		for _, a := range on {
			w.serveUDP(name, a, port)
		}
	})
}

// serveUDP starts the UDP server of serve on one address. The caller must be in the server's namespace.
func (w *world) serveUDP(name string, on netip.Addr, port int) {
	u, err := net.ListenUDP("udp", &net.UDPAddr{IP: on.AsSlice(), Port: port})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = u.Close() })
	go func() {
		b := make([]byte, 10)
		for {
			n, a, err := u.ReadFrom(b)
			if err != nil {
				return
			}
			w.mu.Lock()
			w.heard[name+" "+a.(*net.UDPAddr).AddrPort().Addr().Unmap().String()+" "+string(b[:n])] = true
			w.mu.Unlock()
			_, _ = u.WriteTo(fmt.Appendf(nil, "%s %d %s", name, port, a), a)
		}
	}()
}

// hasHeard reports whether a server has received a datagram with that text from a client's address.
func (w *world) hasHeard(server, client, text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.heard[server+" "+client+" "+text]
}

// roundTrip connects once and returns "name port client", or "" if no reply comes within the limit. Over UDP, it sends
// text.
func (w *world) roundTrip(from, network string, to netip.AddrPort, text string, limit time.Duration) (got string) {
	w.ns[from].Do(func() {
		c, err := net.DialTimeout(network, to.String(), limit)
		if err != nil {
			return
		}
		defer func() { _ = c.Close() }()
		if network == "udp" {
			_, _ = c.Write([]byte(text))
		}
		_ = c.SetDeadline(time.Now().Add(limit))
		b := make([]byte, 200)
		n, err := c.Read(b)
		if err != nil {
			return
		}
		f := strings.Fields(string(b[:n]))
		client := netip.MustParseAddrPort(f[2])
		got = fmt.Sprintf("%s %s %s", f[0], f[1], client.Addr().Unmap())
	})
	return got
}

// awaitReply repeats the request until there is a reply. It returns "" if none ever comes.
func (w *world) awaitReply(from, network string, to netip.AddrPort, text string) (got string) {
	_ = waittest.Poll(func() error { // the caller reports a missing reply
		got = w.roundTrip(from, network, to, text, time.Second)
		if got == "" {
			return errors.New("no answer")
		}
		return nil
	})
	return got
}

// probe is one connection attempt, made over both TCP and UDP.
type probe struct {
	from string
	// to is "name:port", a container's own address, "host:port", the host's
	// address on eth0, or "local:port", its loopback address.
	to string
	// want is "" for no reply, or "name:port" and the client that the server sees: a name, "gwN" for the gateway of net
	// N, or "" for any.
	want string
}

// run makes all probes at once. After a test failure it does nothing, because each missing reply takes long.
func (w *world) run(family int, probes []probe) {
	w.t.Helper()
	if w.t.Failed() {
		return
	}
	w.settle()
	w.runs++
	text := fmt.Sprint("run ", w.runs) // a datagram of an earlier run may be read late
	var wg sync.WaitGroup
	for _, p := range probes {
		for _, network := range []string{"tcp", "udp"} {
			wg.Go(func() {
				to, want := w.resolve(family, p.to), w.wanted(family, p.want)
				var got string
				if want == "" {
					got = w.roundTrip(p.from, network, to, text, silence)
				} else {
					got = w.awaitReply(p.from, network, to, text)
				}
				anyClient := strings.HasSuffix(want, " ")
				if got != want && (!anyClient || !strings.HasPrefix(got, want)) {
					w.t.Errorf("%s from %s to %s (%s): got %q, want %q", network, p.from, p.to, to, got, want)
				}
			})
		}
	}
	wg.Wait()
	// Only the reply may have been dropped, so check that no forbidden request arrived.
	for _, p := range probes {
		to, _, _ := strings.Cut(p.to, ":")
		if from := w.addr[p.from][family]; p.want == "" && w.hasHeard(to, from.String(), text) && !w.expectsReply(probes, p.from, to) {
			w.t.Errorf("%s heard %s (%s)", to, p.from, from)
		}
	}
}

// expectsReply reports whether any probe from the namespace from expects a reply from the namespace to.
func (w *world) expectsReply(probes []probe, from, to string) bool {
	return slices.ContainsFunc(probes, func(p probe) bool {
		return p.from == from && p.want != "" && (strings.HasPrefix(p.to, to+":") || strings.HasPrefix(p.want, to+":"))
	})
}

func (w *world) resolve(family int, s string) netip.AddrPort {
	name, port, _ := strings.Cut(s, ":")
	var a netip.Addr
	switch name {
	case "host":
		a = subnet(200, 1)[family].Addr()
	case "local":
		a = [2]netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()}[family]
	default:
		a = w.addr[name][family]
	}
	var p uint16
	_, _ = fmt.Sscan(port, &p)
	return netip.AddrPortFrom(a, p)
}

func (w *world) wanted(family int, s string) string {
	if s == "" {
		return ""
	}
	f := strings.Fields(s + " ")
	name, port, _ := strings.Cut(f[0], ":")
	client := ""
	if len(f) > 1 {
		var n, last int
		switch c, _ := fmt.Sscanf(f[1], "gw%d.%d", &n, &last); c {
		case 0:
			client = w.addr[f[1]][family].String()
		case 1:
			client = subnet(n, 1)[family].Addr().String()
		default:
			client = subnet(n, last)[family].Addr().String()
		}
	}
	return name + " " + port + " " + client
}

// plain returns the elements of a plain network with a bridge of its own.
func plain(link string, n int) []datapath.Element {
	els := []datapath.Element{{Set: datapath.SetBridges, Link: link}, {Set: datapath.SetPass, Link: link, Out: link}}
	for _, p := range subnet(n, 0) {
		els = append(els,
			datapath.Element{Set: datapath.SetMasquerade, Net: p.Masked()},
			datapath.Element{Set: datapath.SetHairpin, Net: p.Masked(), Link: link})
	}
	return els
}

// published returns the elements of one port, for TCP and UDP and both families.
func (w *world) published(hosts [2]netip.Prefix, port uint16, name string, toPort uint16) []datapath.Element {
	var els []datapath.Element
	for i, h := range hosts {
		for _, proto := range []datapath.Proto{datapath.TCP, datapath.UDP} {
			els = append(els, datapath.Element{Set: datapath.SetPublished, Net: h, Proto: proto, Port: port, To: w.addr[name][i], ToPort: toPort})
		}
	}
	return els
}

var anyHost = [2]netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// elements returns the firewall elements of all networks in the test topology.
func (w *world) elements() []datapath.Element {
	var els []datapath.Element
	for _, n := range nets[:2] {
		els = append(els, plain(n.link, n.n)...)
	}
	els = append(els,
		datapath.Element{Set: datapath.SetBridges, Link: "wfi"},
		datapath.Element{Set: datapath.SetPass, Link: "wfi", Out: "wfi"},
		datapath.Element{Set: datapath.SetInternal, Link: "wfi"})
	for _, e := range plain("wfc", 4) {
		if e.Set != datapath.SetPass {
			els = append(els, e)
		}
	}
	els = append(els, plain("wfo", 5)...)
	els = append(els, datapath.Element{Set: datapath.SetBridges, Link: "wfr"}, datapath.Element{Set: datapath.SetPass, Link: "wfr", Out: "wfr"})
	els = append(els, datapath.Element{Set: datapath.SetBridges, Link: "wfs"}, datapath.Element{Set: datapath.SetPass, Link: "wfs", Out: "wfs"})
	for i, every := range anyHost {
		els = append(els,
			datapath.Element{Set: datapath.SetOpen, Link: "wfo", Net: every},
			datapath.Element{Set: datapath.SetRouted, Link: "wfr", Net: every},
			datapath.Element{Set: datapath.SetExposed, Net: hostPrefix(w.addr["r1"][i]), Proto: datapath.TCP, Port: 8080},
			datapath.Element{Set: datapath.SetExposed, Net: hostPrefix(w.addr["r1"][i]), Proto: datapath.UDP, Port: 8080},
			datapath.Element{Set: datapath.SetTrusted, Link: "eth0", Net: hostPrefix(w.addr["s1"][i]), Proto: datapath.TCP, Port: 8081},
			datapath.Element{Set: datapath.SetTrusted, Link: "eth0", Net: hostPrefix(w.addr["s1"][i]), Proto: datapath.UDP, Port: 8081},
			datapath.Element{Set: datapath.SetSNAT, Net: subnet(7, 0)[i].Masked(), To: subnet(200, 5)[i].Addr()},
		)
	}
	one := [2]netip.Prefix{hostPrefix(subnet(200, 1)[0].Addr()), hostPrefix(subnet(200, 1)[1].Addr())}
	els = append(els, w.published(anyHost, 80, "a1", 8080)...)
	els = append(els, w.published(one, 81, "a1", 8081)...)
	els = append(els, w.published(anyHost, 90, "b1", 8080)...)
	els = append(els, w.published(anyHost, 92, "c1", 8080)...)
	return append(els, w.published(anyHost, 93, "i1", 8080)...)
}

// engine sets up the host like an engine: FORWARD closed, DOCKER-USER, isolation of its bridges,
// one published port (94).
func (w *world) engine(variant string) {
	w.t.Helper()
	for i, ipt := range []string{"iptables", "ip6tables"} {
		ipt += "-" + variant
		to := netip.AddrPortFrom(w.addr["e1"][i], 8080)
		w.host.Exec("sh", "-ec", fmt.Sprintf(`
t=%s
$t -P FORWARD DROP
$t -N DOCKER; $t -N DOCKER-ISOLATION-STAGE-1; $t -N DOCKER-ISOLATION-STAGE-2; $t -N DOCKER-USER
$t -A DOCKER-ISOLATION-STAGE-1 -i docker0 ! -o docker0 -j DOCKER-ISOLATION-STAGE-2
$t -A DOCKER-ISOLATION-STAGE-1 -j RETURN
$t -A DOCKER-ISOLATION-STAGE-2 -o docker0 -j DROP
$t -A DOCKER-ISOLATION-STAGE-2 -j RETURN
$t -A DOCKER-USER -j RETURN
$t -A FORWARD -j DOCKER-USER
$t -A FORWARD -j DOCKER-ISOLATION-STAGE-1
$t -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
$t -A FORWARD -o docker0 -j DOCKER
$t -A FORWARD -i docker0 ! -o docker0 -j ACCEPT
$t -A FORWARD -i docker0 -o docker0 -j ACCEPT
$t -t nat -N DOCKER
$t -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
$t -t nat -A POSTROUTING -s %s ! -o docker0 -j MASQUERADE
$t -I DOCKER-ISOLATION-STAGE-1 ! -s %[3]s -o brn -j DROP
$t -I DOCKER-ISOLATION-STAGE-1 ! -d %[3]s -i brn -j DROP
for p in tcp udp; do
$t -A DOCKER -d %s ! -i docker0 -o docker0 -p $p --dport 8080 -j ACCEPT
$t -t nat -A DOCKER ! -i docker0 -p $p --dport 94 -j DNAT --to-destination %s
done`, ipt, subnet(8, 0)[i].Masked(), subnet(9, 0)[i].Masked(), to.Addr(), to))
	}
}
