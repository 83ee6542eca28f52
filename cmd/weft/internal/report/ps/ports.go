package ps

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/listing"
)

// Port is a port of a container, or a range of ports.
type Port struct {
	Proto string `json:"proto"`
	// Addr is where the port is published: an address of the host, or without HostPort the container's own. A port that
	// is only exposed has none.
	Addr          netip.Addr `json:"address,omitzero"`
	HostPort      int        `json:"hostPort,omitempty"`
	ContainerPort int        `json:"containerPort"`
	// More is the number of further consecutive ports.
	More int `json:"more,omitempty"`
	// Waiting is set while the host does not have Addr.
	Waiting bool `json:"waiting,omitempty"`
}

// Ports merges the ports of weft and Docker. The result is sorted, and consecutive ports form ranges.
func Ports(weft []status.Port, docker []listing.Port) []Port {
	var list []Port
	for _, p := range weft {
		list = append(list, weftPort(p))
	}
	for _, d := range docker {
		p := Port{Proto: d.Type, Addr: d.IP, HostPort: int(d.PublicPort), ContainerPort: int(d.PrivatePort)}
		if !slices.ContainsFunc(list[:len(weft)], p.coveredBy) {
			list = append(list, p)
		}
	}
	list = joinRanges(list)
	slices.SortStableFunc(list, func(a, b Port) int { return cmp.Compare(a.ContainerPort, b.ContainerPort) })
	return list
}

func weftPort(p status.Port) Port {
	out := Port{Proto: p.Proto, Addr: p.Container.Addr(), ContainerPort: int(p.Container.Port()), More: int(p.More), Waiting: p.Waiting}
	if host, err := netip.ParseAddrPort(p.Host); err == nil {
		out.Addr = host.Addr()
		out.HostPort = int(host.Port())
	}
	return out
}

// coveredBy reports whether Docker lists p as only exposed although weft publishes it.
func (p Port) coveredBy(weft Port) bool {
	return !p.Published() && p.Proto == weft.Proto && weft.ContainerPort <= p.ContainerPort && p.ContainerPort <= weft.last()
}

// joinRanges joins consecutive and duplicate ports. It reorders its argument.
func joinRanges(list []Port) []Port {
	slices.SortFunc(list, func(a, b Port) int {
		return cmp.Or(compareMapping(a, b), cmp.Compare(a.ContainerPort, b.ContainerPort))
	})
	ranges := []Port{}
	for _, p := range list {
		i := len(ranges) - 1
		if i >= 0 && compareMapping(ranges[i], p) == 0 && p.ContainerPort <= ranges[i].last()+1 {
			ranges[i].More = max(ranges[i].More, p.last()-ranges[i].ContainerPort)
			continue
		}
		ranges = append(ranges, p)
	}
	return ranges
}

// compareMapping orders ports by what the ports of one range have in common.
func compareMapping(a, b Port) int {
	return cmp.Or(cmp.Compare(a.Proto, b.Proto), a.Addr.Compare(b.Addr), cmp.Compare(a.offset(), b.offset()))
}

// offset returns the distance from the container's port to the host's.
func (p Port) offset() int { return cmp.Or(p.HostPort, p.ContainerPort) - p.ContainerPort }

// last returns the container's last port in the range.
func (p Port) last() int { return p.ContainerPort + p.More }

// Published reports whether the port is more than exposed.
func (p Port) Published() bool { return p.Addr.IsValid() }

// String formats the port as `docker ps` does.
func (p Port) String() string {
	s := p.mapping("->") + "/" + p.Proto
	if p.Published() {
		s = net.JoinHostPort(p.Addr.String(), s)
	}
	if p.Waiting {
		s += " (waiting for the address)"
	}
	return s
}

// Short formats the port without its address, such as 8080→80 or 53→53/udp.
func (p Port) Short() string {
	if p.Proto == "tcp" {
		return p.mapping("→")
	}
	return p.mapping("→") + "/" + p.Proto
}

// mapping formats the ports of the host, if any, and of the container.
func (p Port) mapping(arrow string) string {
	if p.HostPort == 0 {
		return p.rangeFrom(p.ContainerPort)
	}
	return p.rangeFrom(p.HostPort) + arrow + p.rangeFrom(p.ContainerPort)
}

func (p Port) rangeFrom(first int) string {
	if p.More == 0 {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d-%d", first, first+p.More)
}
