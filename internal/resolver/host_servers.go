package resolver

import (
	"net"
	"os"
	"syscall"

	"github.com/miekg/dns"
)

const (
	// resolvConf is the host's file as Docker has mounted it. If the host replaces it, the plugin keeps the old one.
	resolvConf = "/etc/resolv.conf"
	// resolvConfCopy is where the host's weft-resolv.service puts the present file. Docker deletes that directory when
	// the plugin ends, so a copy does not outlive the mount that it corrects.
	//
	// Upstream: Docker 29.6.0: daemon/pkg/plugin/manager.go, HandleExitEvent.
	resolvConfCopy = "/run/docker/plugins/host-resolv.conf"

	maxServers = 3 // the limit of resolv.conf(5)
)

// currentConf returns the path of the host's resolv.conf.
func currentConf() string { return firstWithServers(resolvConfCopy, resolvConf) }

// firstWithServers returns the preferred file if it names a server, and otherwise the fallback.
func firstWithServers(preferred, fallback string) string {
	if len(ServersIn(preferred)) > 0 {
		return preferred
	}
	return fallback
}

// HostServers returns the servers to which this process forwards queries. It reads them on every call, because they may
// change.
func HostServers() []string { return ServersIn(currentConf()) }

// ServersIn returns the servers in a resolv.conf. A file that cannot be read has none. The list is never nil.
func ServersIn(path string) []string {
	c, err := dns.ClientConfigFromFile(path)
	if err != nil {
		return []string{}
	}
	return append([]string{}, c.Servers[:min(len(c.Servers), maxServers)]...)
}

// upstream returns the addresses of HostServers, with their port. No server of weft's listens at port 53, and only
// packets from containers are redirected from there. So weft cannot query itself, even if the list has its addresses.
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
