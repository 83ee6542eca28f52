package doctor

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel/survey"
	"github.com/weftnet/weft/internal/overview"
)

// Facts is the input of all checks.
type Facts struct {
	Version string // of this command
	Now     time.Time
	Host    survey.Host
	Plugins []Plugin
	Engine  *engine.Engine    // nil if it does not answer
	Backend string            // of the engine's firewall; may be unknown
	Drivers map[string]string // names of the engine's managed plugins, by their IDs
	Silent  string            // why the engine does not answer
	// EngineSocket is where the engine is asked, whether it answers or not; "" if that is on another host.
	EngineSocket string
	Roots        []string // data directories of the engines on this host
	Mounts       []Mount
	// Services holds the swarm's services, by network ID.
	Services map[string][]engine.Service
	// Flushers lists the firewall configuration files that flush the whole ruleset on reload.
	Flushers []string
	Unread   []string // what could not be read, and why
}

// Plugin is a plugin on this host.
type Plugin struct {
	overview.Host
	// Settings holds the settings that have a value; nil if they are unknown.
	Settings map[string]string
	Socket   string // of its admin interface; empty if there is none
	Error    string // why it does not answer
	// Bytes and Inodes are the free space on the file system of its records.
	Bytes, Inodes uint64
	Files         survey.Files
	// Paths holds the path MTU to each other host, or 0 if it could not be measured.
	Paths map[netip.Addr]int
	// GossipPorts holds the result of connecting to the gossip port of each unreachable host.
	GossipPorts map[netip.AddrPort]error
	// Servers lists the DHCP servers that answer, by interface.
	Servers map[string][]netip.Addr
}

// Read adds the host's facts. root replaces "/" in tests.
func (f *Facts) Read(ctx context.Context, log logrus.FieldLogger, root string) {
	unread := func(err error) {
		if err != nil {
			f.Unread = append(f.Unread, strings.Split(err.Error(), "\n")...)
		}
	}
	root = filepath.Join("/", root)
	var err error
	f.Host, err = survey.Read(ctx, log, filepath.Join(root, "sys"))
	unread(err)
	f.Flushers = flushingConfigs(root)
	f.Mounts = f.mounts(root)
	for i := range f.Plugins {
		p := &f.Plugins[i]
		if p.Error != "" {
			continue
		}
		p.Bytes, p.Inodes, err = survey.Free(filepath.Dir(p.Socket))
		unread(err)
		p.Files, err = survey.Process(p.Socket)
		unread(err)
		p.GossipPorts = survey.ProbeTCP(ctx, p.unreachableGossipAddrs())
		p.Servers, err = findDHCPServers(ctx, p.Host)
		unread(err)
		want := 0
		for _, o := range p.Cluster.Peers {
			most, _ := tunnelPacketSize(p.Host, o)
			want = max(want, most)
		}
		if want > 0 {
			p.Paths, err = survey.Paths(ctx, peerAddrs(p.Host), want)
			unread(err)
		}
	}
}

// flushingConfigs returns the configuration files of an enabled nftables service that contain "flush ruleset".
func flushingConfigs(root string) (list []string) {
	enabled, _ := filepath.Glob(filepath.Join(root, "etc/systemd/system/*.wants/nftables.service")) // the pattern is valid
	for _, path := range []string{"/etc/nftables.conf", "/etc/sysconfig/nftables.conf"} {
		b, err := os.ReadFile(filepath.Join(root, path))
		if err != nil || len(enabled) == 0 {
			continue
		}
		for l := range strings.Lines(string(b)) {
			if strings.HasPrefix(strings.TrimSpace(l), "flush ruleset") {
				list = append(list, path)
				break
			}
		}
	}
	return list
}

// tunnelPacketSize returns the size of the largest tunnel packet that this host sends to a peer, or 0 if they share
// no network. over is the encapsulation overhead within that size.
func tunnelPacketSize(h overview.Host, to cluster.Peer) (most, over int) {
	for _, n := range h.Networks {
		if n.VNI == 0 || !slices.Contains(to.Networks, n.VNI) {
			continue
		}
		adds := 50 // VXLAN over IPv4
		switch {
		case n.Options["encrypted"] != "":
			adds = 70 + 80 // in WireGuard over IPv6
		case n.Underlay.Is6():
			adds = 70
		}
		if n.MTU+adds > most {
			most, over = n.MTU+adds, adds
		}
	}
	return most, over
}

// peerAddrs returns the tunnel addresses of all reachable hosts with a common network.
func peerAddrs(h overview.Host) (list []netip.Addr) {
	for _, p := range h.Cluster.Peers {
		if p.VTEP.IsValid() && p.Unreachable.IsZero() {
			list = append(list, p.VTEP)
		}
	}
	return list
}

// dhcpProbeClient requests offers and accepts none. Its identity is constant, so a server sets aside at most one
// address for it.
var dhcpProbeClient = dhcp.Identity{MAC: [6]byte{0x02, 'w', 'e', 'f', 't', 'd'}, DUID: []byte("weft doctor"), ByMAC: true, Patience: 4 * time.Second}

// maxConcurrentLANs limits how many LANs are probed at once.
const maxConcurrentLANs = 64

// findDHCPServers looks for DHCP servers where pools depend on them. A server may ping an address for 3 s
// before it offers it.
func findDHCPServers(ctx context.Context, h overview.Host) (map[string][]netip.Addr, error) {
	var links []string
	for _, p := range h.Pools {
		if p.DHCP != nil && !strings.Contains(p.Pool, ":") && !slices.Contains(links, p.DHCP.Link) {
			links = append(links, p.DHCP.Link)
		}
	}
	heard := map[string][]netip.Addr{}
	var errs []error
	for some := range slices.Chunk(links, maxConcurrentLANs) {
		found, err := new(dhcp.Client).Servers(ctx, some, dhcpProbeClient)
		maps.Copy(heard, found)
		errs = append(errs, err)
	}
	return heard, errors.Join(errs...)
}

// unreachableGossipAddrs returns the gossip addresses of unreachable hosts, or nil if the cluster uses etcd.
func (p Plugin) unreachableGossipAddrs() (list []netip.AddrPort) {
	if p.Settings == nil || p.Settings["STORE"] != "" {
		return nil
	}
	port := uint64(7947)
	if p.Settings["SCOPE"] == "global" {
		port = 7948
	}
	if n, err := strconv.ParseUint(p.Settings["GOSSIP_PORT"], 10, 16); err == nil {
		port = n
	}
	for _, o := range p.Cluster.Peers {
		if o.VTEP.IsValid() && !o.Unreachable.IsZero() {
			list = append(list, netip.AddrPortFrom(o.VTEP, uint16(port)))
		}
	}
	return list
}
