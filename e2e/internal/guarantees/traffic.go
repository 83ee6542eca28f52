//go:build e2e

package guarantees

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"net"
	"net/netip"
	"sync"
	"testing"

	"golang.org/x/net/ipv4"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// firstSourcePort is above all published ports. Each check uses new source ports, so that conntrack knows none of its
// flows.
const firstSourcePort = 10000

// datagram is a request, or with Receiver a reply.
type datagram struct {
	Check    string // A datagram of an earlier check may arrive late, after it has waited for ARP.
	From     string
	To       netip.AddrPort
	Receiver string
}

// traffic has the sockets of all parties during one check.
type traffic struct {
	t        *testing.T
	check    string
	clients  map[string]*net.UDPConn
	clients6 map[string]*net.UDPConn
	sockets  []*net.UDPConn
	readers  sync.WaitGroup

	mu               sync.Mutex
	arrived, replied map[path]bool
}

func newTraffic(t *testing.T) *traffic {
	t.Helper()
	return &traffic{
		t: t, check: rand.Text(), clients: map[string]*net.UDPConn{}, clients6: map[string]*net.UDPConn{},
		arrived: map[path]bool{}, replied: map[path]bool{},
	}
}

// join opens a party's sockets in the namespace of the calling thread.
func (tr *traffic) join(party string, sourcePort uint16) {
	tr.clients[party] = tr.listen(party, "udp4", sourcePort)
	tr.listen(party, "udp4", privatePort)
	tr.listen(party, "udp4", publicPort)
	tr.clients6[party] = tr.listen(party, "udp6", sourcePort)
	tr.listen(party, "udp6", privatePort)
}

func (tr *traffic) listen(party, network string, port uint16) *net.UDPConn {
	var conn *net.UDPConn
	// A process that another history is starting has copies of the last check's sockets until its exec.
	waittest.For(tr.t, "open a socket of "+party, func() (err error) {
		conn, err = net.ListenUDP(network, &net.UDPAddr{Port: int(port)})
		return err
	})
	packets := ipv4.NewPacketConn(conn)
	if err := packets.SetControlMessage(ipv4.FlagDst, true); err != nil {
		tr.t.Fatal(err)
	}
	tr.sockets = append(tr.sockets, conn)
	tr.readers.Go(func() { tr.read(party, packets) })
	return conn
}

// read records what arrives at a socket until it is closed, and replies to requests: over IPv4, from the address that
// they reached.
func (tr *traffic) read(party string, conn *ipv4.PacketConn) {
	buf := make([]byte, 512)
	for {
		n, received, sender, err := conn.ReadFrom(buf)
		if err != nil {
			return
		}
		var d datagram
		if json.Unmarshal(buf[:n], &d) != nil || d.Check != tr.check {
			continue
		}
		if d.Receiver != "" {
			tr.note(tr.replied, d)
			continue
		}
		d.Receiver = party
		tr.note(tr.arrived, d)
		var source *ipv4.ControlMessage
		if d.To.Addr().Is4() {
			source = &ipv4.ControlMessage{Src: received.Dst}
		}
		_, _ = conn.WriteTo(d.encode(), source, sender) // A lost reply shows as a closed path.
	}
}

func (d datagram) encode() []byte {
	b, _ := json.Marshal(d) // Strings and addresses always encode.
	return b
}

func (tr *traffic) note(set map[path]bool, d datagram) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	set[path{d.From, d.To, d.Receiver}] = true
}

func (tr *traffic) send(p path) {
	request := datagram{Check: tr.check, From: p.from, To: p.to}
	client := tr.clients[p.from]
	if p.to.Addr().Is6() {
		client = tr.clients6[p.from]
	}
	_, _ = client.WriteToUDPAddrPort(request.encode(), p.to) // A closed path may have no route.
}

// seen returns the paths on which a request has arrived, and those on which a reply has come back too.
func (tr *traffic) seen() (arrived, replied map[path]bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return maps.Clone(tr.arrived), maps.Clone(tr.replied)
}

func (tr *traffic) close() {
	for _, conn := range tr.sockets {
		_ = conn.Close()
	}
	tr.readers.Wait()
}
