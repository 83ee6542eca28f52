package resolver

import (
	"net"
	"os"
	"syscall"

	"github.com/miekg/dns"
)

const (
	resolvConf = "/etc/resolv.conf"
	maxServers = 3 // the limit of resolv.conf(5)
)

// HostServers returns the servers to which this process forwards queries. It reads them on every call, because they may
// change.
func HostServers() []string { return ServersIn(resolvConf) }

// ServersIn returns the servers in a resolv.conf. A file that cannot be read has none. The list is never nil.
func ServersIn(path string) []string {
	c, err := dns.ClientConfigFromFile(path)
	if err != nil {
		return []string{}
	}
	return append([]string{}, c.Servers[:min(len(c.Servers), maxServers)]...)
}

// upstream returns the addresses of HostServers, with their port.
func upstream() (list []string) {
	for _, server := range HostServers() {
		list = append(list, net.JoinHostPort(server, "53"))
	}
	return list
}

// replaced reports whether a bind-mounted file has been deleted or replaced on the host.
func replaced(path string) bool {
	f, err := os.Stat(path)
	if err != nil {
		return false
	}
	s, ok := f.Sys().(*syscall.Stat_t)
	return ok && s.Nlink == 0
}
