//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// costPort is the port of the server in BenchmarkPacketCost, and the host port at which it is published.
const costPort = 7000

// BenchmarkPacketCost compares the processor time of traffic on a host with weft and on a host with only the built-in
// bridge. Both hosts have the network "site" throughout. Each sub-benchmark adds what else it needs, so it can run alone.
func BenchmarkPacketCost(b *testing.B) {
	h := newCostHosts(b)
	b.Run("OneNetwork", h.oneNetwork)
	b.Run("Policy", h.policyElsewhere)
	b.Run("Internal", h.internalNetwork)
	b.Run("FastPath", h.fastPath)
	b.Run("TenNetworks", h.tenNetworks) // This comes last, because its containers stay.
}

// packetCostWithOneNetwork is the part of BenchmarkPacketCost that has limits.
func packetCostWithOneNetwork(b *testing.B) {
	b.Helper()
	newCostHosts(b).oneNetwork(b)
}

// costHosts has the hosts that BenchmarkPacketCost compares.
type costHosts struct{ ours, theirs costHost }

func newCostHosts(b *testing.B) costHosts {
	b.Helper()
	h := costHosts{ours: newCostHost(b), theirs: newCostHost(b)}
	h.ours.InstallPlugin(b, "LOG_LEVEL=info")
	h.ours.addPair(b, "site", weftDrivers, "-p", fmt.Sprintf("%d:%[1]d", costPort))
	h.theirs.addPair(b, "site", nil, "-p", fmt.Sprintf("%d:%[1]d", costPort))
	harness.Note("%s: bridge-nf-call-iptables, as the engine leaves it: %s with weft, %s without", b.Name(), h.ours.bridgeNetfilter(b), h.theirs.bridgeNetfilter(b))
	return h
}

func (h costHosts) oneNetwork(b *testing.B) {
	b.Helper()
	for b.Loop() {
		h.comparePublished(b, "one network")
		compareCost(b, "container to container", persistentConnection, h.ours.within(b, "site"), h.theirs.within(b, "site"))
		compareCost(b, "container to the outside", persistentConnection, h.ours.outbound(b), h.theirs.outbound(b))
	}
}

// policyElsewhere measures what a policy costs the networks without one. The built-in bridge has no policies, so its
// host keeps its one network.
func (h costHosts) policyElsewhere(b *testing.B) {
	b.Helper()
	h.ours.WeftNetwork(b, "closed", "-o", "policy=closed", "-o", "allow=web -> api tcp 80")
	h.ours.Run(b, "from-closed", "--network", "name=closed,driver-opt=group=web")
	h.ours.Run(b, "to-closed", "--network", "name=closed,driver-opt=group=api")
	for b.Loop() {
		h.comparePublished(b, "a policy on another network")
	}
	h.ours.removePair(b, "closed")
}

func (h costHosts) internalNetwork(b *testing.B) {
	h.ours.addPair(b, "inner", append([]string{"--internal"}, weftDrivers...))
	h.theirs.addPair(b, "inner", []string{"--internal"})
	for b.Loop() {
		compareCost(b, "bulk TCP on an internal network", bulkTransfer, h.ours.within(b, "inner"), h.theirs.within(b, "inner"))
	}
	h.ours.removePair(b, "inner")
	h.theirs.removePair(b, "inner")
}

func (h costHosts) fastPath(b *testing.B) {
	h.ours.addPair(b, "fast", append([]string{"-o", "fastpath=true"}, weftDrivers...))
	for b.Loop() {
		compareCost(b, "container to container, fastpath=true", persistentConnection, h.ours.within(b, "fast"), h.theirs.within(b, "site"))
	}
	h.ours.removePair(b, "fast")
}

// tenNetworks measures the published port of the oldest of ten networks, with 29 containers on each host.
func (h costHosts) tenNetworks(b *testing.B) {
	var g errgroup.Group
	g.Go(func() error { return h.ours.addNineNetworks(weftDrivers) })
	g.Go(func() error { return h.theirs.addNineNetworks(nil) })
	if err := g.Wait(); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		h.comparePublished(b, "ten networks")
	}
}

// comparePublished compares requests at the published port, over one connection and over a new one each time.
func (h costHosts) comparePublished(b *testing.B, setting string) {
	b.Helper()
	ours, theirs := h.ours.inbound(b), h.theirs.inbound(b)
	compareCost(b, "published port, persistent connection, "+setting, persistentConnection, ours, theirs)
	compareCost(b, "published port, new connections, "+setting, newConnections, ours, theirs)
}

// weftDrivers has the arguments of docker network create that choose weft's drivers.
var weftDrivers = []string{"-d", harness.Driver, "--ipam-driver", harness.Driver}

// costHost is a host with a direct cable to the machine outside.
type costHost struct {
	*harness.Engine
	outside *harness.Machine
}

// newCostHost creates a host whose LAN's switch acts as the machine outside. A bridge between the two would add the
// same time to both drivers, and so bring their ratio closer to 1.
func newCostHost(b *testing.B) costHost {
	b.Helper()
	e := harness.NewEngine(b, nil)
	port := "p-" + e.Name
	e.LAN.Wire.Net(b, "ip", "link", "set", port, "nomaster")
	e.LAN.Wire.Net(b, "ip", "addr", "add", harness.Client4+"/24", "dev", port)
	return costHost{e, e.LAN.Wire}
}

// bridgeNetfilter returns the setting that passes bridged packets through the host's IPv4 firewall.
func (h costHost) bridgeNetfilter(b *testing.B) string {
	b.Helper()
	if _, err := os.Stat("/proc/sys/net/bridge"); os.IsNotExist(err) {
		return "no br_netfilter"
	}
	return strings.TrimSpace(h.Net(b, "sysctl", "-n", "net.bridge.bridge-nf-call-iptables"))
}

// addPair creates a network with the containers from-NETWORK and to-NETWORK. serverArgs are for the second one.
func (h costHost) addPair(b *testing.B, network string, networkArgs []string, serverArgs ...string) {
	b.Helper()
	h.Must(b, slices.Concat([]string{"network", "create"}, networkArgs, []string{network})...)
	h.Run(b, "from-"+network, "--network", network)
	h.Run(b, "to-"+network, append([]string{"--network", network}, serverArgs...)...)
}

// removePair removes a network and its two containers. They go one by one, because engine 20.10 miscounts endpoints
// that are removed at the same moment.
func (h costHost) removePair(b *testing.B, network string) {
	b.Helper()
	h.Must(b, "rm", "-f", "from-"+network)
	h.Must(b, "rm", "-f", "to-"+network)
	h.Must(b, "network", "rm", network)
}

// addNineNetworks creates nine networks with three containers each.
func (h costHost) addNineNetworks(networkArgs []string) error {
	for n := range 9 {
		network := "other" + strconv.Itoa(n)
		if _, err := h.Docker(slices.Concat([]string{"network", "create"}, networkArgs, []string{network})...); err != nil {
			return err
		}
		for c := range 3 {
			if err := h.TryRun(fmt.Sprintf("%s-%d", network, c), "--network", network); err != nil {
				return err
			}
		}
	}
	return nil
}

// inbound returns the path from the outside to the published port.
func (h costHost) inbound(b *testing.B) packetPath {
	b.Helper()
	return packetPath{client: h.outsideNamespace(b), server: h.containerNamespace(b, "to-site"), to: netip.MustParseAddr(harness.Host4)}
}

// outbound returns the path from a container to the outside.
func (h costHost) outbound(b *testing.B) packetPath {
	b.Helper()
	return packetPath{client: h.containerNamespace(b, "from-site"), server: h.outsideNamespace(b), to: netip.MustParseAddr(harness.Client4)}
}

// within returns the path between the two containers of a network.
func (h costHost) within(b *testing.B, network string) packetPath {
	b.Helper()
	to := netip.MustParseAddr(h.Addresses(b, "to-"+network, network)[0])
	return packetPath{client: h.containerNamespace(b, "from-"+network), server: h.containerNamespace(b, "to-"+network), to: to}
}

func (h costHost) outsideNamespace(b *testing.B) netns.NsHandle {
	b.Helper()
	return openNamespace(b, "/proc/"+h.outside.PID()+"/ns/net")
}

func (h costHost) containerNamespace(b *testing.B, container string) netns.NsHandle {
	b.Helper()
	return openNamespace(b, h.File("proc", h.ContainerPID(b, container), "ns/net"))
}

// openNamespace opens a network namespace until the benchmark ends.
func openNamespace(b *testing.B, path string) netns.NsHandle {
	b.Helper()
	ns, err := netns.GetFromPath(path)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = ns.Close() })
	return ns
}

// The kernel carries a packet over veth pairs and bridges within the sender's system call. So if one thread is both
// client and server, its processor time is the whole cost of the traffic, without any wait for the scheduler. Unlike
// requests per second, that can be compared on a busy machine.

// packetPath leads from a client to a server in another network namespace. The client connects to costPort at to.
type packetPath struct {
	client, server netns.NsHandle
	to             netip.Addr
}

// workload is an operation that is timed, and how often one turn repeats it. A turn takes a few milliseconds.
type workload struct {
	operation func(*tcpPair) error
	repeats   int
	// congestion is the sender's congestion control; "" for the machine's default.
	congestion string
}

var (
	persistentConnection = workload{operation: (*tcpPair).request, repeats: 100}
	newConnections       = workload{operation: (*tcpPair).requestOnNewConnection, repeats: 20}
	// Every kernel has Reno. BBR paces its packets with a timer, whose work the thread's clock would miss.
	bulkTransfer = workload{operation: (*tcpPair).transfer, repeats: 16, congestion: "reno"}
)

const (
	costRounds   = 200     // the number of turns on each path
	requestSize  = 64      // the bytes of a request, and of its response
	transferSize = 1 << 20 // the bytes of one bulk transfer
)

// compareCost gives two paths one turn per round, in random order, and reports the median ratio of their times.
func compareCost(b *testing.B, what string, load workload, ours, theirs packetPath) {
	b.Helper()
	paths := map[string]packetPath{"ours": ours, "theirs": theirs}
	order := []string{"ours", "theirs"}
	buffer := make([]byte, transferSize)
	micros := rates{}
	for range costRounds {
		rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		for _, name := range order {
			took, err := timeTurn(paths[name], load, buffer)
			if err != nil {
				b.Fatalf("%s, %s: %v", what, name, err)
			}
			micros[name] = append(micros[name], took.Seconds()*1e6/float64(load.repeats))
		}
	}
	ratios := micros.ratios("ours", "theirs")
	harness.Note("%s: %s: %.1f µs against %.1f µs; the middle half of %d ratios is %.2f to %.2f",
		b.Name(), what, micros.median("ours"), micros.median("theirs"), costRounds, ratios[costRounds/4], ratios[3*costRounds/4])
	harness.Figure("processor time: "+what, micros.ratio("ours", "theirs"))
	b.ReportMetric(0, "ns/op")
}

// timeTurn returns the processor time of one turn. Each turn has new sockets, so that no chance placement in memory or
// in a hash table favors one path throughout.
func timeTurn(path packetPath, load workload, buffer []byte) (took time.Duration, err error) {
	runtime.LockOSThread() //nolint:forbidigo // namespaces and the processor clock belong to a thread
	home, err := netns.Get()
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, returnToNamespace(home)) }()

	p := &tcpPair{to: &unix.SockaddrInet4{Addr: path.to.As4(), Port: costPort}, congestion: load.congestion, buffer: buffer}
	if err := netns.Set(path.server); err != nil {
		return 0, err
	}
	if err := p.listen(); err != nil {
		return 0, fmt.Errorf("listen: %w", err)
	}
	defer func() { _ = unix.Close(p.listener) }()
	if err := netns.Set(path.client); err != nil {
		return 0, err
	}
	if err := p.connect(); err != nil {
		return 0, fmt.Errorf("connect: %w", err)
	}
	defer p.abort()

	// The first pass fills the processor's caches and opens TCP's windows.
	if _, err := load.run(p); err != nil {
		return 0, err
	}
	return load.run(p)
}

// returnToNamespace moves the locked thread back to its namespace and unlocks it. After an error the thread stays
// locked, so it ends with its goroutine.
func returnToNamespace(home netns.NsHandle) error {
	if err := netns.Set(home); err != nil {
		return err
	}
	runtime.UnlockOSThread()
	return home.Close()
}

// run repeats the operation, and returns the processor time that the calling thread has used for it.
func (w workload) run(p *tcpPair) (time.Duration, error) {
	var start, end unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &start); err != nil {
		return 0, err
	}
	for range w.repeats {
		if err := w.operation(p); err != nil {
			return 0, err
		}
	}
	err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &end)
	return time.Duration(end.Nano() - start.Nano()), err
}

// tcpPair has both ends of a TCP connection, and the listener. They are blocking sockets, because package net would
// leave a part of the work to other threads.
type tcpPair struct {
	listener, client, server int

	to         unix.Sockaddr
	congestion string
	buffer     []byte
}

// socket opens a socket in the thread's namespace. No call on it blocks for longer than waittest.Timeout.
func (p *tcpPair) socket() (int, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	limit := unix.NsecToTimeval(waittest.Timeout.Nanoseconds())
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &limit),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &limit),
	)
	if p.congestion != "" {
		err = errors.Join(err, unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, p.congestion))
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

func (p *tcpPair) listen() (err error) {
	if p.listener, err = p.socket(); err != nil {
		return err
	}
	err = errors.Join(
		unix.SetsockoptInt(p.listener, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.Bind(p.listener, &unix.SockaddrInet4{Port: costPort}),
		unix.Listen(p.listener, 1),
	)
	if err != nil {
		return errors.Join(err, unix.Close(p.listener))
	}
	return nil
}

// connect opens the connection from the thread's namespace, and accepts it.
func (p *tcpPair) connect() (err error) {
	p.server = -1
	if p.client, err = p.socket(); err != nil {
		return err
	}
	_, err = ignoringEINTR(func() (int, error) { return 0, unix.Connect(p.client, p.to) })
	if err == nil {
		p.server, err = ignoringEINTR(p.accept)
	}
	if err != nil {
		p.abort()
	}
	return err
}

func (p *tcpPair) accept() (int, error) {
	fd, _, err := unix.Accept4(p.listener, unix.SOCK_CLOEXEC)
	return fd, err
}

// abort closes the server's end, then resets the connection from the client's, which leaves no socket in TIME_WAIT.
func (p *tcpPair) abort() {
	_ = unix.Close(p.server)
	_ = unix.SetsockoptLinger(p.client, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	_ = unix.Close(p.client)
	p.client, p.server = -1, -1
}

// request sends a request and its response.
func (p *tcpPair) request() error {
	if err := passBytes(p.client, p.server, p.buffer[:requestSize]); err != nil {
		return err
	}
	return passBytes(p.server, p.client, p.buffer[:requestSize])
}

// requestOnNewConnection replaces the connection, and sends a request and its response.
func (p *tcpPair) requestOnNewConnection() error {
	p.abort()
	if err := p.connect(); err != nil {
		return err
	}
	return p.request()
}

// transfer sends the whole buffer to the server.
func (p *tcpPair) transfer() error { return passBytes(p.client, p.server, p.buffer) }

// passBytes writes data to one end of a connection and reads it from the other. It writes only what fits into the
// socket's buffer at once, because the same thread must read to make room.
func passBytes(from, to int, data []byte) error {
	for len(data) > 0 {
		sent, err := unix.SendmsgN(from, data, nil, nil, unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EAGAIN) { // All has been read, but the acknowledgment is still on its way.
			sent, err = ignoringEINTR(func() (int, error) { return unix.Write(from, data[:1]) })
		}
		if err != nil {
			return fmt.Errorf("send: %w", err)
		}
		if err := receiveAll(to, data[:sent]); err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		data = data[sent:]
	}
	return nil
}

// receiveAll fills a buffer from a socket.
func receiveAll(fd int, buffer []byte) error {
	for len(buffer) > 0 {
		n, err := ignoringEINTR(func() (int, error) { return unix.Read(fd, buffer) })
		if err != nil {
			return err
		}
		if n == 0 {
			return io.ErrUnexpectedEOF
		}
		buffer = buffer[n:]
	}
	return nil
}

// ignoringEINTR repeats a system call that a signal has interrupted. The kernel does not restart calls on a socket
// with a timeout, and Go's runtime signals its own threads.
func ignoringEINTR(call func() (int, error)) (int, error) {
	for {
		n, err := call()
		if !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}
