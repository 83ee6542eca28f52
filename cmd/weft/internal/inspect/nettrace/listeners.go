package nettrace

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/prometheus/procfs"
)

// Listener is a socket that waits for connections or datagrams.
type Listener struct {
	Proto string // the protocol: tcp or udp
	At    netip.AddrPort
}

// listeners reads the sockets from the tables below a directory like /proc/self.
func listeners(dir string) ([]Listener, error) {
	proc, err := procfs.NewFS(dir)
	if err != nil {
		return nil, fmt.Errorf("list sockets: %w", err)
	}
	tcp4, errTCP4 := proc.NetTCP()  //nolint:staticcheck // The advised netlink needs the module tcp_diag.
	tcp6, errTCP6 := proc.NetTCP6() //nolint:staticcheck // The same holds for IPv6.
	udp4, errUDP4 := proc.NetUDP()
	udp6, errUDP6 := proc.NetUDP6()
	for _, err := range []error{errTCP4, errTCP6, errUDP4, errUDP6} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // A kernel without IPv6 lacks two tables.
			return nil, fmt.Errorf("list sockets: %w", err)
		}
	}
	out := []Listener{}
	out = appendListeners(out, "tcp", stateListen, procfs.NetIPSocket(slices.Concat(tcp4, tcp6)))
	out = appendListeners(out, "udp", stateUnconnected, procfs.NetIPSocket(slices.Concat(udp4, udp6)))
	return out, nil
}

// The states of sockets that wait, as /proc/net shows them.
const (
	stateListen      = 10 // TCP_LISTEN
	stateUnconnected = 7  // TCP_CLOSE, which UDP uses too
)

func appendListeners(list []Listener, proto string, state uint64, sockets procfs.NetIPSocket) []Listener {
	for _, socket := range sockets {
		if addr, ok := netip.AddrFromSlice(socket.LocalAddr); ok && socket.St == state {
			list = append(list, Listener{proto, netip.AddrPortFrom(addr.Unmap(), uint16(socket.LocalPort))})
		}
	}
	return list
}
