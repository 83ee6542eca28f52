package kernel

import (
	"fmt"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// Each case has its own host. With so many reserved ports, the kernel nearly always proposes the first free one, and
// without SCTP sockets it does not know that an earlier case holds it.
func TestChosenHostPortIsNotInLocalReservedPorts(t *testing.T) {
	for _, proto := range []datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP} {
		for _, hosts := range [][]string{{"0.0.0.0", "::"}, {"::"}, {"127.0.0.1"}} {
			t.Run(fmt.Sprint(proto, hosts), func(t *testing.T) {
				k, host := newKernel(t)
				host.Exec("sysctl", "-qw", "net.ipv4.ip_local_port_range=40000 40999", "net.ipv4.ip_local_reserved_ports=40000-40499,40550-40999")
				if port := reserve(t, k, datapath.PortRequest{Proto: proto, Hosts: addrs(hosts...)}); port < 40500 || port >= 40550 {
					t.Errorf("chose the reserved port %d", port)
				}
				// Ports that the user names may be reserved for this very container.
				reserve(t, k, datapath.PortRequest{Proto: proto, Hosts: addrs(hosts...), First: 40000})
				reserve(t, k, datapath.PortRequest{Proto: proto, Hosts: addrs(hosts...), First: 40010, Last: 40020})
			})
		}
	}
}
