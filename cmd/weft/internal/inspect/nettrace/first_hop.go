package nettrace

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtsock"
)

const (
	// arpAttempts and arpInterval stay below the ARP limits of switches, and outlast the 0.8 s by which Linux delays
	// proxy ARP.
	arpAttempts = 3
	arpInterval = 300 * time.Millisecond
	// maxResponders limits the MAC addresses kept for one address: any device on the LAN can send more.
	maxResponders = 4
)

// FirstHop is what ARP shows about the first hop to an address.
type FirstHop struct {
	Link         string
	Addr, Source netip.Addr // the hop's address, and the namespace's own
	Silent       bool       // whether nothing replies for Addr
	// Duplicates lists the MAC addresses that have Addr, if there are several.
	Duplicates []string
	// SourceDuplicates lists the MAC addresses of other devices that have Source.
	SourceDuplicates []string
}

// ProbeFirstHop sends up to nine ARP requests for the first hop to an address, and for the source address. It returns
// the zero value if the route does not use ARP.
func (p *Namespace) ProbeFirstHop(ctx context.Context, to netip.Addr) (FirstHop, error) {
	var r Route
	var all []netlink.Link
	err := p.withNetlink(func(h *netlink.Handle) (err error) {
		r = route(h, netip.Addr{}, to)
		all, err = rtsock.Dump(ctx, h.LinkList)
		return err
	})
	if err != nil {
		return FirstHop{}, fmt.Errorf("list links: %w", err)
	}
	hop := FirstHop{Addr: to, Source: r.Source}
	if r.Via.IsValid() {
		hop.Addr = r.Via
	}
	var own []string // Linux replies for an address on each of its links.
	for _, l := range all {
		a := l.Attrs()
		own = append(own, a.HardwareAddr.String())
		if a.Index == r.Link && a.EncapType == "ether" && a.RawFlags&unix.IFF_NOARP == 0 {
			hop.Link = a.Name
		}
	}
	if hop.Link == "" || !hop.Addr.Is4() || !hop.Source.Is4() {
		return FirstHop{}, nil
	}
	s, err := p.OpenARP(r.Link)
	if err != nil {
		return FirstHop{}, err
	}
	defer s.Close()
	return hop.probe(ctx, s, own)
}

// probe adds the replies to hop. Only probes, which have no sender address (RFC 5227), prove a duplicate, because proxy
// ARP usually ignores them. A device that replies for both addresses is a proxy that does not.
func (hop FirstHop) probe(ctx context.Context, s *ARPSocket, own []string) (FirstHop, error) {
	forHop, err := s.responders(ctx, hop.Source, hop.Addr, own)
	if err != nil {
		return FirstHop{}, err
	}
	if len(forHop) == 0 {
		hop.Silent = true
		return hop, nil
	}
	forSource, err := s.responders(ctx, netip.IPv4Unspecified(), hop.Source, own)
	if err != nil {
		return FirstHop{}, err
	}
	for _, mac := range forSource {
		if !slices.Contains(forHop, mac) {
			hop.SourceDuplicates = append(hop.SourceDuplicates, mac)
		}
	}
	if len(forHop) == 1 {
		return hop, nil
	}
	owners, err := s.responders(ctx, netip.IPv4Unspecified(), hop.Addr, slices.Concat(own, forSource))
	if len(owners) > 1 {
		hop.Duplicates = owners
	}
	return hop, err
}

// responders sends requests for target, and returns the sorted MAC addresses that reply, except the ignored ones.
func (s *ARPSocket) responders(ctx context.Context, sender, target netip.Addr, ignored []string) ([]string, error) {
	var macs []string
	collect := func(a ARP) bool {
		mac := net.HardwareAddr(a.SenderMAC[:]).String()
		isReply := a.Reply && a.Sender == target && (a.Target == sender || a.Target == target)
		if isReply && len(macs) < maxResponders && !slices.Contains(macs, mac) && !slices.Contains(ignored, mac) {
			macs = append(macs, mac)
		}
		return false // more may follow
	}
	for range arpAttempts {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := s.Request(sender, target); err != nil {
			return nil, err
		}
		if _, err := s.Await(arpInterval, collect); err != nil {
			return nil, err
		}
	}
	slices.Sort(macs)
	return macs, nil
}
