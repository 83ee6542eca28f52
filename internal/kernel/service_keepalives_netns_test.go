package kernel

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Container 1 is the client, and container 2 the task that is lost.
func TestKeepaliveResetsIdleConnectionOnlyToLostTask(t *testing.T) {
	addr := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 7, 0, last}) }
	service := addr(200)
	entriesFor := func(task byte) datapath.State {
		list := []datapath.ServiceEntry{{Tunnel: "wfx0", Addr: service, MAC: datapath.ServiceMAC}, {Tunnel: "wfx0", Addr: addr(task), MAC: mac(task)}}
		for slot := range uint32(datapath.ServiceSlots) {
			list = append(list, datapath.ServiceEntry{Tunnel: "wfx0", Addr: service, Slot: slot, Task: addr(task)})
		}
		return datapath.State{ServiceEntries: list}
	}
	for name, successor := range map[string]byte{"another task remains": 3, "the client is the remaining task": 1} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			k, host := newKernel(t)
			s := bridgeWithContainers(3)
			port := datapath.ServicePort{Tunnel: "wfx0", Link: "wfv1", Addr: addr(1)}
			s.ServicePorts = []datapath.ServicePort{port}
			ensure(t, k, s)
			ensure(t, k, entriesFor(2))
			all := start(t, host, s)
			var listener net.Listener
			var client net.Conn
			var err error
			all[1].Do(func() { listener, err = net.Listen("tcp4", ":7") })
			check(err)
			defer func() { _ = listener.Close() }()
			all[0].Do(func() { client, err = net.DialTimeout("tcp4", fmt.Sprint(service, ":7"), waittest.Timeout) })
			check(err)
			defer func() { _ = client.Close() }()
			check(client.(*net.TCPConn).SetKeepAlive(false))
			check(client.SetDeadline(time.Now().Add(waittest.Timeout)))
			server, err := listener.Accept()
			check(err)
			defer func() { _ = server.Close() }()
			check(server.(*net.TCPConn).SetKeepAlive(false))
			sendKeepalives := func(task byte) int {
				found, err := k.TCPConnections(t.Context(), port, map[netip.Addr]bool{addr(task): true})
				check(err)
				check(k.SendTCPKeepalives(port, mac(1), found))
				return len(found)
			}

			ensure(t, k, entriesFor(successor))
			if own, other := sendKeepalives(2), sendKeepalives(3); own != 1 || other != 0 {
				t.Fatalf("%d keepalives for the connection's task and %d for another, want 1 and 0", own, other)
			}
			_, err = client.Write([]byte("x"))
			check(err)
			check(server.SetDeadline(time.Now().Add(waittest.Timeout)))
			_, err = server.Read(make([]byte, 1))
			check(err)

			check(k.Remove(t.Context(), entriesFor(2).Without(entriesFor(successor))))
			waittest.Until(t, "no connection leads to the lost task", func() bool { return sendKeepalives(2) == 0 })
			if _, err := client.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the client reads %v, want a reset", err)
			}
		})
	}
}
