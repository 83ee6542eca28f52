package stubresolver

import (
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/lazyregexp"
)

const (
	maxFileSize = 1 << 20
	// maxServers and maxSearchDomains are the limits of resolv.conf(5).
	maxServers       = 3
	maxSearchDomains = 6
)

// Config is the content of a container's hosts file and resolv.conf.
type Config struct {
	Servers []netip.Addr
	// Upstreams are the servers that Docker's embedded DNS server queries from the container's namespace. Docker lists
	// them in a comment since version 26.
	Upstreams []netip.Addr
	// NoUpstreams is set if Docker has noted that it found no server at all for its embedded one.
	NoUpstreams bool

	forwarded []netip.Addr // Upstreams, and the servers that Docker queries from the host's namespace
	hosts     string
	search    *dns.ClientConfig
}

var upstreamsComment = lazyregexp.New(`(?m)^# ExtServers: \[(.*)\]`)

// noUpstreamsComment has two forms. Since 29.10, Docker falls back to the host's loopback addresses. It uses the same
// words where it falls back to public servers.
//
// Upstream: Docker 29.10.2: daemon/libnetwork/internal/resolvconf/resolvconf.go, TransformForIntNS.
var noUpstreamsComment = lazyregexp.New(`# NO EXTERNAL NAMESERVERS DEFINED|# Used default nameservers\.\n# ExtServers: \[host\(127\.0\.0\.1\)`)

// Read reads a hosts file and a resolv.conf.
func Read(hostsPath, resolvConfPath string) (Config, error) {
	hosts, err := ReadRegularFile(hostsPath)
	if err != nil {
		return Config{}, err
	}
	c, err := ReadResolvConf(resolvConfPath)
	c.hosts = hosts
	return c, err
}

// ReadResolvConf reads only a resolv.conf.
func ReadResolvConf(resolvConfPath string) (c Config, err error) {
	text, err := ReadRegularFile(resolvConfPath)
	if err != nil {
		return c, err
	}
	if c.search, err = dns.ClientConfigFromReader(strings.NewReader(text)); err != nil {
		return c, fmt.Errorf("read %s: %w", resolvConfPath, err)
	}
	c.search.Search = c.search.Search[:min(len(c.search.Search), maxSearchDomains)]
	c.Servers = ParseServers(c.search.Servers)
	c.NoUpstreams = noUpstreamsComment().MatchString(text)
	if m := upstreamsComment().FindStringSubmatch(text); m != nil {
		c.Upstreams = ParseServers(strings.Fields(m[1]))
		c.forwarded = ParseServers(strings.Fields(strings.NewReplacer("host(", "", ")", "").Replace(m[1])))
	}
	return c, nil
}

// OutsideServers returns the servers beyond loopback that answer a container, directly or through Docker's embedded one.
func (c Config) OutsideServers() []netip.Addr {
	return slices.DeleteFunc(slices.Concat(c.Servers, c.forwarded), netip.Addr.IsLoopback)
}

// ParseServers returns the first addresses among the words, as many as a resolver uses.
func ParseServers(words []string) (list []netip.Addr) {
	for _, word := range words {
		if a, err := netip.ParseAddr(word); err == nil && len(list) < maxServers {
			list = append(list, a.WithZone("").Unmap())
		}
	}
	return list
}

// ReadRegularFile reads a file that a container may replace at any time, if it is mounted from a volume. O_PATH pins
// the file without opening it: opening a FIFO would block, and opening a device can have effects.
func ReadRegularFile(path string) (string, error) {
	pinned, err := os.OpenFile(path, unix.O_PATH, 0)
	if err != nil {
		return "", err
	}
	defer func() { _ = pinned.Close() }()
	info, err := pinned.Stat()
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileSize {
		return "", fmt.Errorf("%s: not a regular file of at most %d MB", path, maxFileSize>>20)
	}
	f, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", pinned.Fd()))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, info.Size())) // files of /proc have the size 0, and reading some of them blocks
	return string(text), err
}

// inHosts returns the addresses that the hosts file has for a name.
func (c Config) inHosts(name string) (list []netip.Addr) {
	for line := range strings.Lines(strings.ToLower(c.hosts)) {
		entry, _, _ := strings.Cut(line, "#")
		words := strings.Fields(entry)
		if len(words) < 2 || !slices.Contains(words[1:], strings.ToLower(name)) {
			continue
		}
		if a, err := netip.ParseAddr(words[0]); err == nil {
			list = append(list, a.WithZone("").Unmap())
		}
	}
	return list
}
