package kernel

import (
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestChosenHostPortIsNotInLocalReservedPorts(t *testing.T) {
	k, host := newKernel(t)
	host.Exec("sysctl", "-qw", "net.ipv4.ip_local_port_range=40000 40999", "net.ipv4.ip_local_reserved_ports=40000-40499,40550-40999")
	for _, proto := range []datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP} {
		for _, hosts := range [][]string{{"0.0.0.0", "::"}, {"::"}, {"127.0.0.1"}} {
			if port := reserve(t, k, datapath.PortRequest{Proto: proto, Hosts: addrs(hosts...)}); port < 40500 || port >= 40550 {
				t.Errorf("%s on %s: chose the reserved port %d", proto, hosts, port)
			}
		}
		// Ports that the user names may be reserved for this very container.
		reserve(t, k, datapath.PortRequest{Proto: proto, Hosts: addrs("0.0.0.0"), First: 40000})
		reserve(t, k, datapath.PortRequest{Proto: proto, Hosts: addrs("0.0.0.0"), First: 40010, Last: 40020})
	}
}
