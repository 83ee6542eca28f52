//go:build e2e

package guarantees

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// arpResponder answers ARP requests as a kernel does not: for other devices, or late.
type arpResponder struct {
	socket  *os.File
	done    sync.WaitGroup
	slowest atomic.Int64 // the longest time from a request's arrival to its reply, in nanoseconds
	idleAt  atomic.Int64 // when the socket was last found empty, in Unix nanoseconds
}

// arpFrame is an Ethernet frame with an ARP packet (RFC 826).
type arpFrame struct {
	Destination, Source [6]byte
	Types               [8]byte
	Operation           uint16
	Sender, Target      arpParty
}

type arpParty struct {
	MAC [6]byte
	IP  [4]byte
}

const (
	arpRequest = 1
	arpReply   = 2
)

// startARPResponder answers on a machine's card, after a delay, with the MAC address that owner returns, unless that is "".
func startARPResponder(t *testing.T, m *harness.Machine, delay time.Duration, owner func(netip.Addr) string) *arpResponder {
	t.Helper()
	a := &arpResponder{}
	var card *net.Interface
	var err error
	inNamespace(t, namespaceOf(m), func() {
		card, err = net.InterfaceByName(firstCard)
		if err == nil {
			a.socket, err = listenARP(card.Index)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.close)
	a.done.Go(func() { a.serve([6]byte(card.HardwareAddr), delay, owner) })
	return a
}

func listenARP(index int) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: protocol}),
	)
	return os.NewFile(uintptr(fd), "arp"), err
}

func (a *arpResponder) serve(own [6]byte, delay time.Duration, owner func(netip.Addr) string) {
	for {
		request, arrived, err := a.receive()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		if err != nil {
			return
		}
		mac, err := net.ParseMAC(owner(netip.AddrFrom4(request.Target.IP)))
		if err != nil || request.Operation != arpRequest || request.Sender.IP == request.Target.IP {
			continue
		}
		time.Sleep(time.Until(arrived.Add(delay)))
		reply := arpFrame{
			Destination: request.Source, Source: own, Types: request.Types, Operation: arpReply,
			Sender: arpParty{[6]byte(mac), request.Target.IP}, Target: request.Sender,
		}
		_ = binary.Write(a.socket, binary.BigEndian, reply) // The socket may be closed by now.
		a.slowest.Store(max(a.slowest.Load(), int64(time.Since(arrived))))
	}
}

// receive returns a frame, and when the kernel got it.
func (a *arpResponder) receive() (frame arpFrame, arrived time.Time, err error) {
	conn, err := a.socket.SyscallConn()
	if err != nil {
		return frame, arrived, err
	}
	var stamp unix.Timespec
	data, control := make([]byte, binary.Size(frame)), make([]byte, unix.CmsgSpace(binary.Size(stamp)))
	_ = a.socket.SetReadDeadline(time.Now().Add(timelyReply)) // If the socket is closed, reading fails too.
	readErr := conn.Read(func(fd uintptr) bool {
		before := time.Now()
		_, _, _, _, err := unix.Recvmsg(int(fd), data, control, 0)
		if err != nil {
			a.idleAt.Store(before.UnixNano())
		}
		return err == nil
	})
	_, frameErr := binary.Decode(data, binary.BigEndian, &frame)
	_, stampErr := binary.Decode(control[unix.CmsgLen(0):], binary.NativeEndian, &stamp)
	return frame, time.Unix(stamp.Unix()), errors.Join(readErr, frameErr, stampErr)
}

func (a *arpResponder) close() {
	_ = a.socket.Close()
	a.done.Wait()
}

// longestDelay returns the longest time that a request has waited, once those that have arrived by now are answered.
func (a *arpResponder) longestDelay() time.Duration {
	for asked := time.Now().UnixNano(); a.idleAt.Load() < asked; {
		time.Sleep(firstPause)
	}
	return time.Duration(a.slowest.Load())
}
