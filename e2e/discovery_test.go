//go:build e2e

package e2e

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// vantage is a network namespace in which the test runs programs from its own file system.
type vantage struct {
	tb          testing.TB
	netns, link string
}

func newVantage(tb testing.TB, m *harness.Machine) vantage {
	tb.Helper()
	return vantage{tb, "/proc/" + m.PID() + "/ns/net", "lan0"}
}

func vantageOf(tb testing.TB, e *harness.Engine, container string) vantage {
	tb.Helper()
	return vantage{tb, "/proc/" + e.PID() + "/root/proc/" + e.ContainerPID(tb, container) + "/ns/net", "eth0"}
}

func (p vantage) command(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net=" + p.netns, "--"}, args...)...)
}

func (p vantage) run(args ...string) string {
	p.tb.Helper()
	out, err := harness.Output(p.command(args...))
	if err != nil {
		p.tb.Fatal(err)
	}
	return out
}

// start runs a program until the test ends, and returns a function that reads its output so far.
func (p vantage) start(args ...string) func() string {
	p.tb.Helper()
	f, err := os.CreateTemp(p.tb.TempDir(), "")
	if err != nil {
		p.tb.Fatal(err)
	}
	c := p.command(args...)
	c.Stdout, c.Stderr = f, f
	if err := c.Start(); err != nil {
		p.tb.Fatal(err)
	}
	p.tb.Cleanup(func() { harness.KillProcess(c); _ = f.Close() })
	return func() string {
		b, _ := os.ReadFile(f.Name()) // Callers retry until the expected text appears.
		return string(b)
	}
}

// await waits until the output of read contains all texts, and returns that output.
func await(tb testing.TB, read func() string, texts ...string) (all string) {
	tb.Helper()
	waittest.For(tb, strings.Join(texts, ", "), func() error {
		all = read()
		if slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(all, s) }) {
			return fmt.Errorf("only this:\n%s", all)
		}
		return nil
	})
	return all
}

func lacks(tb testing.TB, all string, texts ...string) {
	tb.Helper()
	for _, s := range texts {
		if strings.Contains(all, s) {
			tb.Errorf("%q is in:\n%s", s, all)
		}
	}
}

// capture captures mDNS, SSDP and Wake-on-LAN datagrams, and returns a function that reads the capture.
func (p vantage) capture() func() string {
	p.tb.Helper()
	read := p.start(harness.Suite.Probe, "overhear", p.link, "224.0.0.251:5353", "239.255.255.250:1900", "0.0.0.0:7", "0.0.0.0:9")
	await(p.tb, read, "ready")
	return read
}

// queryMDNS repeats an mDNS query until a response contains a text, and returns that response.
func (p vantage) queryMDNS(name, kind, text string, flags ...string) string {
	p.tb.Helper()
	out := p.run(slices.Concat([]string{harness.Suite.Probe, "mdns", "-wait", harness.Patience()}, flags, []string{p.link, name, kind, text})...)
	if !strings.Contains(out, "TTL 255\n") {
		p.tb.Fatalf("%s %s %v, waiting for %q: %s", name, kind, flags, text, out)
	}
	return out
}

// avahi starts avahi-daemon with services, each "NAME TYPE PORT [TXT...]". It returns a function that has the daemon
// resolve a host's name.
func (p vantage) avahi(host string, services ...string) (resolve func(name string) string) {
	p.tb.Helper()
	dir, err := os.MkdirTemp(harness.Suite.Dir, "avahi-") // The path must be short enough for unix sockets.
	if err != nil {
		p.tb.Fatal(err)
	}
	p.tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	files := map[string]string{"run/empty": "", "etc/avahi-daemon.conf": "[server]\nhost-name=" + host + "\nallow-interfaces=" + p.link +
		"\nuse-ipv6=no\nenable-dbus=no\ncheck-response-ttl=yes\n[wide-area]\nenable-wide-area=no\n"}
	for _, s := range services {
		f := strings.Fields(s)
		text := fmt.Sprintf("<service-group><name>%s</name><service><type>%s</type><port>%s</port>", f[0], f[1], f[2])
		for _, txt := range f[3:] {
			text += "<txt-record>" + txt + "</txt-record>"
		}
		files["etc/services/"+f[0]+".service"] = text + "</service></service-group>"
	}
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			p.tb.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			p.tb.Fatal(err)
		}
	}
	read := p.start("unshare", "--mount", "--propagation", "private", "sh", "-ec", `mount -t tmpfs tmpfs /run; mkdir /run/avahi-daemon
		mount --bind "$0/run" /run/avahi-daemon; mount --bind "$0/etc" /etc/avahi; exec avahi-daemon --no-drop-root --no-chroot --no-rlimits`, dir)
	await(p.tb, read, "Loading service file")
	p.tb.Cleanup(func() { lacks(p.tb, read(), "conflict", "Invalid", "invalid") })
	return func(name string) string {
		c, err := net.Dial("unix", filepath.Join(dir, "run/socket"))
		if err != nil {
			return err.Error()
		}
		defer func() { _ = c.Close() }()
		_, _ = fmt.Fprintln(c, "RESOLVE-HOSTNAME-IPV4", name) // If the write fails, so does the read.
		line, _ := bufio.NewReader(c).ReadString('\n')
		return line
	}
}

// home is a running deployment of examples/discovery.yaml, on a LAN with one device.
type home struct {
	e                 *harness.Engine
	lan, host, inside vantage
	addr              string // the container's address

	heardOnLAN, heardInside func() string
}

// instance returns the name that the container's service has on the LAN.
func (h home) instance() string { return "Home (" + h.e.Name + ":8124)._home-assistant._tcp.local." }

// TestDiscoveryRelaysMDNSSSDPAndWakeOnLAN runs examples/discovery.yaml, with avahi-daemon on the LAN, on the host and
// in the container.
func TestDiscoveryRelaysMDNSSSDPAndWakeOnLAN(t *testing.T) {
	t.Parallel()
	const file, name = "../examples/discovery.yaml", "ghcr.io/home-assistant/home-assistant:stable"
	e := harness.NewEngine(t, nil)
	e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
	e.InstallPlugin(t)
	e.Must(t, "import", "--change", substituteImages[name], harness.Suite.Image, name)
	if err := e.Compose(file, "example", "up", "-d"); err != nil {
		t.Fatal(err)
	}
	container := e.Must(t, "ps", "-q")
	addr := e.Must(t, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container)
	await(t, func() string { return strings.Join(e.PluginLog(t), "\n") }, "relaying mdns,ssdp,wol")
	t.Run("running", func(t *testing.T) {
		h := home{e: e, lan: newVantage(t, e.LAN.Client), host: newVantage(t, e.Machine), inside: vantageOf(t, e, container), addr: addr}
		h.heardOnLAN, h.heardInside = h.lan.capture(), h.inside.capture()
		h.setPolicy(t, "policy=closed\nallow *,host,198.51.100.0/24 -> *")
		h.wol(t)
		searched := h.ssdp(t)
		h.mdns(t)
		h.twice(t)
		searched()

		e.KillPlugin(t)
		e.WaitPlugin(t)
		h.browseAll(t)
		h.lan.queryMDNS(h.instance(), "SRV", "8124", "-legacy")
		h.fullPackets(t)

		h.forbidden(t)
		h.flood(t)

		binary := strconv.Quote(string(netip.MustParseAddr(addr).AsSlice()))
		lacks(t, h.heardOnLAN(), addr, strings.Trim(binary, `"`), "Secret", "_mqtt", `\tassistant`, "admin=", "taken.xml", "closed.xml", "short!", "longer")
		lacks(t, h.heardInside(), "Login")
		if harness.Nightly(t.Name() + ": the time of an answer; another default route") {
			h.measure(t)
			h.move(t)
		}
	})
	_, err := e.Docker("network", "create", "-d", harness.Driver, "-o", "discovery=wol", "-o", "discovery_lan=lan9", "typo")
	if err == nil || !strings.Contains(err.Error(), "lan9 is not this host's interface") {
		t.Errorf("a network with a missing discovery_lan: %v", err)
	}
	if err := e.Compose(file, "example", "down", "-t", "0"); err != nil {
		t.Error(err)
	}
	waittest.For(t, "the relay's sockets close", func() error {
		if left := e.Net(t, "ss", "-Hwan4"); left != "" {
			return fmt.Errorf("left: %s", left)
		}
		return nil
	})
	e.CheckClean(t)
}

func (h home) mdns(t *testing.T) {
	t.Helper()
	lanResolves := h.lan.avahi("printer", "Office _ipp._tcp 631", "Stick _zigate._tcp 9999", "Login _ssh._tcp 22", "Bulb _matterc._udp 5540")
	h.host.avahi("nas", "Files _http._tcp 5000")
	services := []string{
		"Home _home-assistant._tcp 8123 url=http://" + h.addr + ":8123/ admin=http://" + h.addr + ":81/ v=1",
		"Secret _home-assistant._tcp 81", "Broker _mqtt._tcp 1883",
	}
	for i := range fileShares {
		services = append(services, fmt.Sprintf("Share%02d _smb._tcp 8123", i))
	}
	insideResolves := h.inside.avahi("assistant", services...)

	h.inside.queryMDNS("_ipp._tcp.local.", "PTR", "0 0 631 printer.local.")
	h.inside.queryMDNS("_matterc._udp.local.", "PTR", "Bulb")
	h.inside.queryMDNS("_zigate._tcp.local.", "PTR", "Stick", "-qu")
	h.inside.queryMDNS("printer.local.", "A", harness.Client4, "-legacy")
	h.inside.queryMDNS("_http._tcp.local.", "PTR", "Files")
	h.inside.queryMDNS("nas.local.", "A", harness.Host4, "-legacy")
	await(t, func() string { return insideResolves("printer.local") }, harness.Client4)

	const target = "weft-198-51-100-1.local"
	const nsec = target + ". " + target + ". A\n"
	for _, flags := range [][]string{nil, {"-legacy"}} {
		browse := func() string {
			return h.lan.queryMDNS("_home-assistant._tcp.local.", "PTR", h.instance()+" 0 0 8124 "+target, flags...)
		}
		await(t, browse, h.instance(), target+". "+harness.Host4, `"url=http://`+harness.Host4+`:8124/"`, `"v=1"`, nsec)
		h.lan.queryMDNS(target+".", "AAAA", nsec, flags...)
	}
	h.lan.queryMDNS(h.instance(), "SRV", "8124", "-legacy")
	h.lan.queryMDNS(target+".", "A", harness.Host4, "-legacy")
	h.lan.queryMDNS("_services._dns-sd._udp.local.", "PTR", "_home-assistant._tcp", "-legacy")
	await(t, func() string { return lanResolves(target) }, harness.Host4)
	for range 10 { // Every unicast query must reach the host's own responder.
		h.lan.queryMDNS("nas.local.", "A", harness.Host4, "-legacy", "-server", harness.Host4)
	}
	// Query from the host, because the LAN's avahi does not receive queries from its own namespace.
	h.host.queryMDNS("_ssh._tcp.local.", "PTR", "Login")
}

// browseAll lists the service types through a relay that has missed the container's announcements.
func (h home) browseAll(t *testing.T) {
	t.Helper()
	for _, service := range []string{"_home-assistant._tcp", "_smb._tcp"} {
		h.lan.queryMDNS("_services._dns-sd._udp.local.", "PTR", "_services._dns-sd._udp.local. "+service)
	}
}

// fileShares is a number of services whose records fill a packet of avahi-daemon.
const fileShares = 30

// fullPackets checks that responses which grow in translation reach the LAN completely, and without fragments.
func (h home) fullPackets(t *testing.T) {
	t.Helper()
	for _, mtu := range []string{"1300", "1500"} {
		h.host.run("ip", "link", "set", h.host.link, "mtu", mtu)
		var shares []string
		for i := range fileShares {
			shares = append(shares, fmt.Sprintf("Share%02d (", i))
		}
		before := len(h.heardOnLAN())
		await(t, func() string {
			h.lan.queryMDNS("_smb._tcp.local.", "PTR", "Share")
			return h.heardOnLAN()[before:]
		}, shares...)
	}
	if counter := h.host.run("nstat", "-as", "IpFragCreates"); strings.Contains(counter, "IpFragCreates") {
		t.Errorf("the host has sent fragments: %s", counter)
	}
}

func (h home) setPolicy(t *testing.T, rules string) {
	t.Helper()
	file := filepath.Join(h.e.Dir, "policy")
	if err := os.WriteFile(file, []byte(rules), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := h.e.Weft(t, "policy", "set", h.e.NetworkID(t, "example_home"), file); err != nil {
		t.Fatal(err)
	}
}

// forbidden checks that the relay follows a change of the policy. The relay handles the packets of one link in order,
// so the arrival of a later packet proves that an earlier one was dropped.
func (h home) forbidden(t *testing.T) {
	t.Helper()
	// The following policy rules are the ones that weft's error messages recommend.
	h.setPolicy(t, "policy=closed\nallow lan -> * udp\nallow * -> lan udp\ndeny * -> 198.51.100.99/32 udp 7")
	h.inside.queryMDNS("printer.local.", "A", harness.Client4, "-legacy")
	h.inside.run(harness.Suite.Probe, "emit", "255.255.255.255:7"+magic("denied"), "255.255.255.255:9"+magic("passed"))
	lacks(t, await(t, h.heardOnLAN, "passed"), "denied")
	h.setPolicy(t, "egress_policy=any")
}

// flood sends more Wake-on-LAN packets than the relay's rate limit allows. The number that may pass grows with the
// elapsed time, so the machine's speed does not matter.
func (h home) flood(t *testing.T) {
	t.Helper()
	began := time.Now()
	for range 10 { // Send in bursts that fit into a socket's buffer.
		h.inside.run(append([]string{harness.Suite.Probe, "emit"}, slices.Repeat([]string{"255.255.255.255:9" + magic("plenty")}, 100)...)...)
	}
	heard := await(t, func() string {
		h.inside.run(harness.Suite.Probe, "emit", "255.255.255.255:9"+magic("latest"))
		return h.heardOnLAN()
	}, "latest")
	if n, most := strings.Count(heard, `\xffplenty`), 100*(int(time.Since(began).Seconds())+2); n == 0 || n > most {
		t.Errorf("%d of 1,000 packets crossed, want 1 to %d", n, most)
	}
}

// move moves the host's default route to a new interface, and then deletes that interface.
func (h home) move(t *testing.T) {
	t.Helper()
	h.host.run("sh", "-ec", `ip link add lan1 up type veth peer name lan2; ip link set lan2 up
		ip addr add 203.0.113.1/24 dev lan1; ip route prepend default via 203.0.113.2`)
	await(t, func() string { return strings.Join(h.e.PluginLog(t), "\n") }, "(interface=lan1")
	h.host.run("ip", "link", "del", "lan1")
	h.lan.queryMDNS(h.instance(), "SRV", "8124", "-legacy")
}

// measure logs how long the LAN's device takes to respond to the container, and to the host without the relay.
func (h home) measure(t *testing.T) {
	t.Helper()
	for _, q := range [][]string{{"printer.local.", "A", harness.Client4}, {"_ipp._tcp.local.", "PTR", "Office"}} {
		took := map[vantage][]float64{}
		for range 11 {
			for _, p := range []vantage{h.inside, h.host} {
				time.Sleep(1100 * time.Millisecond) // an mDNS responder repeats a record at most once a second
				ms, _ := strconv.ParseFloat(strings.Fields(p.queryMDNS(q[0], q[1], q[2]))[0], 64)
				took[p] = append(took[p], ms)
			}
		}
		for p, how := range map[vantage]string{h.inside: "across", h.host: "without the relay"} {
			slices.Sort(took[p])
			t.Logf("%s %s: median %.1f ms, at most %.1f ms", q[1], how, took[p][5], took[p][10])
		}
	}
}

// ssdp starts UPnP devices on both sides of the relay, and upnpc to search for them. The search takes eight seconds, so
// ssdp returns a function that waits for the results.
func (h home) ssdp(t *testing.T) (wait func()) {
	t.Helper()
	device := func(p vantage, args ...string) {
		p.start(append([]string{harness.Suite.Probe, "upnp", p.link}, args...)...)
	}
	own, published := "http://"+h.addr, "http://"+harness.Host4+":8124/home.xml"
	device(h.lan, "quiet-tv", "http://"+harness.Client4+":1/quiet.xml", "quiet")
	device(h.lan, "tv", "http://"+harness.Client4+":1/tv.xml")
	await(t, h.heardInside, "tv.xml")
	device(h.inside, "tv", own+":8123/taken.xml")
	device(h.inside, "quiet-tv", own+":8123/taken.xml")
	device(h.inside, "closed", own+":81/closed.xml")
	device(h.inside, "home", own+":8123/home.xml")
	await(t, h.heardOnLAN, "LOCATION: "+published)

	search := func(p vantage) func() string {
		start := func() func() string { return p.start("stdbuf", "-oL", "upnpc", "-m", p.link, "-P") }
		read, began := start(), time.Now()
		return func() string {
			out := read()
			if time.Since(began) > 12*time.Second { // on a busy machine, the SSDP response may have come too late
				read, began = start(), time.Now()
			}
			return out
		}
	}
	inside, onLAN := search(h.inside), search(h.lan)
	return func() {
		await(t, inside, "desc: http://"+harness.Client4+":1/quiet.xml")
		lacks(t, await(t, onLAN, "desc: "+published), h.addr, "taken.xml", "closed.xml")
	}
}

// magic returns a Wake-on-LAN packet in the format of "probe emit".
func magic(mac string) string {
	return "=ffffffffffff" + strings.Repeat(hex.EncodeToString([]byte(mac)), 16)
}

func (h home) wol(t *testing.T) {
	t.Helper()
	h.inside.run(harness.Suite.Probe, "emit", "255.255.255.255:9"+magic("short!")[:201], "255.255.255.255:9"+magic("longer")+"00",
		"255.255.255.255:9"+magic("first!"), "198.51.100.255:7"+magic("second"))
	await(t, h.heardOnLAN, harness.Host4+` > 255.255.255.255:9 "\xff\xff\xff\xff\xff\xfffirst!`, harness.Host4+` > 198.51.100.255:7 "\xff\xff\xff\xff\xff\xffsecond`)
}

// twice adds a second relay to the LAN: that of another network, or with the nightly cases that of another host.
func (h home) twice(t *testing.T) {
	t.Helper()
	e := h.e
	if harness.Nightly(t.Name() + ": on two hosts") {
		e = e.LAN.Host(t, "other", []string{"198.51.100.3/24"}, nil, func(*harness.Engine) {})
		e.InstallPlugin(t)
	}
	w := parity.NewWorld(t, e, harness.Driver)
	defer w.Close()
	w.Network("second", "-o", "discovery=mdns,ssdp", "-o", "discovery_lan=lan0")
	w.Run("second", "--network", "second", "-p", "1900:1900/udp") // The relays must not occupy the SSDP port.
	await(t, func() string { return strings.Join(e.PluginLog(t), "\n") }, "relaying mdns,ssdp (")
	heardOnLAN, heardFirst, heardSecond := h.heardOnLAN, h.heardInside, vantageOf(t, e, "second").capture()
	say := func(p vantage, word string) {
		p.run(harness.Suite.Probe, "mdns", "-wait", "1ms", p.link, word+"q._sub._http._tcp.local.", "PTR", "never")
		p.run(harness.Suite.Probe, "emit", "239.255.255.250:1900="+hex.EncodeToString([]byte("M-SEARCH * HTTP/1.1\r\nST: uuid:"+word+"s\r\n\r\n")))
	}
	h.lan.run("ip", "route", "replace", "239.255.255.250", "dev", "lan0")
	say(h.inside, "inner")
	await(t, heardOnLAN, "innerq", "inners")
	say(h.lan, "outer")
	await(t, heardFirst, "outerq", "outers")
	lacks(t, await(t, heardSecond, "outerq", "outers"), "inner")
	for _, word := range []string{"innerq", "inners", "outerq", "outers"} {
		for where, heard := range map[string]string{"on the LAN": heardOnLAN(), "in the first network": heardFirst(), "in the second": heardSecond()} {
			if n := strings.Count(heard, word); n > 1 {
				t.Errorf("%s was heard %d times %s", word, n, where)
			}
		}
	}
}
