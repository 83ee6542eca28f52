package gossip

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
)

// A line begins with a greeting: both ends prove that they know a key of the cluster, the caller first. memberlist
// encrypts what goes through the line. Without the proof, anybody could have the messages to a host.
//
//	caller: tagLine, length, its name, the other's name, nonce
//	called: tagLine, length, where it sees the caller, nonce
//	caller: proof
//	called: proof

// tagLine is the first byte that each end sends. No stream of memberlist begins with it.
const tagLine = 0x77

const (
	nonceLen = 16
	// mostGreeting is the length of the longest greeting: two names and a nonce.
	mostGreeting = 2*256 + nonceLen
)

var errStranger = errors.New("the other host has no key of this cluster")

// greet begins a line as the caller with the address here, and returns where the other host sees this one.
func (x *lineSet) greet(conn net.Conn, to string, here netip.Addr, needed bool) (seen netip.Addr, err error) {
	hello := append(appendText(appendText(nil, x.name), to), newNonce()...)
	if err := sendGreeting(conn, hello); err != nil {
		return seen, err
	}
	answer, err := readGreeting(conn)
	if err != nil {
		return seen, err
	}
	r := &reader{rest: answer}
	if seen = r.addr().Unmap(); seen == here && !needed {
		return seen, errNoNAT
	}
	keys := x.ring.GetKeys()
	if len(keys) == 0 || len(r.rest) != nonceLen || !seen.IsValid() {
		return seen, errStranger
	}
	if _, err := conn.Write(proof(keys[0], "caller", hello, answer)); err != nil {
		return seen, err
	}
	_, err = x.proven(conn, "called", hello, answer)
	return seen, err
}

// greeted begins a line as the host that is called, and returns the name of the caller.
func (x *lineSet) greeted(conn net.Conn, seen netip.Addr) (name string, err error) {
	hello, err := readGreeting(conn)
	if err != nil {
		return "", err
	}
	r := &reader{rest: hello}
	name, to := r.text(), r.text()
	r.take(nonceLen)
	host, _, _ := strings.Cut(name, "@")
	self, _, _ := strings.Cut(x.name, "@")
	switch {
	case r.short || len(r.rest) > 0:
		return "", errors.New("the greeting is damaged")
	case to != x.name || host == self:
		return "", fmt.Errorf("the greeting is for %q", to) // another site has the same addresses
	case len(x.ring.GetKeys()) == 0:
		return "", errors.New("without a password, anybody could have the messages to a host")
	}
	answer := append(appendAddr(nil, seen), newNonce()...)
	if err := sendGreeting(conn, answer); err != nil {
		return "", err
	}
	key, err := x.proven(conn, "caller", hello, answer)
	if err != nil {
		return "", err
	}
	_, err = conn.Write(proof(key, "called", hello, answer))
	return name, err
}

// proven reads the other's proof, and returns the key that it has.
func (x *lineSet) proven(conn net.Conn, role string, hello, answer []byte) ([]byte, error) {
	theirs := make([]byte, sha256.Size)
	if _, err := io.ReadFull(conn, theirs); err != nil {
		return nil, err
	}
	for _, key := range x.ring.GetKeys() {
		if hmac.Equal(theirs, proof(key, role, hello, answer)) {
			return key, nil
		}
	}
	return nil, errStranger
}

func newNonce() []byte {
	b := make([]byte, nonceLen)
	_, _ = rand.Read(b) // never fails
	return b
}

// proof depends on all that both have said before it.
func proof(key []byte, role string, hello, answer []byte) []byte {
	h := hmac.New(sha256.New, key)
	for _, part := range [][]byte{[]byte("weft line"), []byte(role), hello, answer} {
		_, _ = h.Write(binary.BigEndian.AppendUint16(nil, uint16(len(part)))) // documented never to fail
		_, _ = h.Write(part)
	}
	return h.Sum(nil)
}

func sendGreeting(w io.Writer, b []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint16([]byte{tagLine}, uint16(len(b))), b...))
	return err
}

func readGreeting(r io.Reader) ([]byte, error) {
	head := make([]byte, 3)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint16(head[1:])
	if head[0] != tagLine || n > mostGreeting {
		return nil, errors.New("this is no greeting")
	}
	b := make([]byte, n)
	_, err := io.ReadFull(r, b)
	return b, err
}

// frame is a packet on a line, or the beginning of a stream. through is the member that it is for, if not the other end.
func frame(through string, packet []byte) []byte {
	b := appendText(make([]byte, 0, 3+len(through)+len(packet)), through)
	return append(binary.BigEndian.AppendUint16(b, uint16(len(packet))), packet...)
}

func readFrame(r io.Reader) (through string, packet []byte, err error) {
	var n [2]byte
	if _, err := io.ReadFull(r, n[:1]); err != nil {
		return "", nil, err
	}
	name := make([]byte, n[0])
	if _, err := io.ReadFull(r, name); err != nil {
		return "", nil, err
	}
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return "", nil, err
	}
	size := binary.BigEndian.Uint16(n[:])
	if size > mostPacket {
		return "", nil, fmt.Errorf("a packet of %d bytes is too long", size)
	}
	packet = make([]byte, size)
	_, err = io.ReadFull(r, packet)
	return string(name), packet, err
}
