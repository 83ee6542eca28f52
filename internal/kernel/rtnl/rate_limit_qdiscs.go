package rtnl

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// Traffic to a container is shaped by a token bucket on the host's end of its veth pair. Traffic from it would need
// a bucket on the other end, which is in the container. So it takes a detour through an extra veth pair: it waits
// in a bucket on one end (the queue), and the other end redirects it to the ingress of the host's end. There it
// passes the same hooks as without the detour. An ifb device would need one link less, but its frames skip the
// nftables hooks of the next link, which service addresses need.
//
// The chain that sends frames to the queue comes first at the ingress, so all other hooks see a frame once, after its
// delay. A mark tells the two passes apart. The container cannot set the mark, because the kernel clears marks between
// namespaces.

const (
	// kindBucket is the name of the token bucket qdisc.
	kindBucket = "tbf"
	// linkModeDormant is IF_LINK_MODE_DORMANT. Programs and the kernel send no packets of their own on a dormant
	// link. Such packets would seem to come from the container.
	linkModeDormant = 1
	// returnPrefix starts the name of a queue's other end.
	returnPrefix = "wfr"
	// queueMTU is the highest MTU that the kernel allows for a veth pair.
	queueMTU = 65535
)

// bucket describes a token bucket as the kernel does.
type bucket struct {
	rate         uint64 // the rate in bytes per second
	ticks, limit uint32 // the bucket's size in ticks, and the queue's length in bytes
}

// bucketOf returns the bucket of a Shaper. Packets wait up to 50 ms. At low rates, the queue still holds 32
// full-size packets, or TCP would not reach the rate.
func bucketOf(s datapath.Shaper) bucket {
	const least = 32 * 1514
	return bucket{s.Rate, datapath.BucketTicks(s.Rate, s.Burst), uint32(max(s.Rate/20, least)) + s.Burst}
}

// shaper creates or repairs the bucket of a container, and the detour to it.
func (l *Links) shaper(ctx context.Context, s datapath.Shaper, d *datapath.Done) error {
	on, before := s.Link, len(d.Lines)
	if s.From {
		on = s.Queue()
		if err := l.detour(ctx, s, d); err != nil {
			return fmt.Errorf("limit the rate of %s: %w", s.Link, err)
		}
	}
	index, err := l.Index(on)
	if err != nil {
		return fmt.Errorf("limit the rate of %s: %s %w", s.Link, on, err)
	}
	have, err := l.change.bucketOn(index)
	if err != nil {
		return fmt.Errorf("limit the rate of %s: %w", s.Link, err)
	}
	want := bucketOf(s)
	if have == want {
		return nil
	}
	err = explainModule("sch_tbf", l.lib.QdiscReplace(&netlink.Tbf{
		LinkIndex: index, Parent: netlink.HANDLE_ROOT,
		Rate: want.rate, Buffer: want.ticks, Limit: want.limit,
	}))
	if err != nil {
		return fmt.Errorf("limit the rate of %s: %w", s.Link, err)
	}
	if len(d.Lines) == before {
		if have == (bucket{}) && !s.From {
			d.Made.Shapers = append(d.Made.Shapers, s)
		}
		d.Say("veth %s: %d bit/s", on, s.Rate*8)
	}
	return nil
}

// explainModule turns the error for a missing kernel module into one that names the module.
func explainModule(name string, err error) error {
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("the kernel lacks %s; load that module, or remove rate_in and rate_out", name)
	}
	return err
}

// detour creates or repairs the extra veth pair on which a container's packets wait, and the redirect back to the
// container's host end.
func (l *Links) detour(ctx context.Context, s datapath.Shaper, d *datapath.Done) error {
	queue := Link{Name: s.Queue(), Kind: "veth", MTU: queueMTU, Up: true, dormant: true}
	end := Link{Name: returnEnd(queue.Name), Kind: "veth", MTU: queueMTU, Up: true, dormant: true}
	err := l.change.create(queue, otherEnd(end))
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("create %s: %w", queue.Name, err)
	}
	made := err == nil
	if made { // record the pair before anything can fail, so that an undo removes it
		d.Made.Shapers = append(d.Made.Shapers, s)
		d.Say("veth %s: %d bit/s", queue.Name, s.Rate*8)
	}
	for _, x := range []*Link{&queue, &end} {
		have, err := l.change.get(x.Name)
		if err != nil {
			return err
		}
		if x == &queue {
			if err := have.own("veth"); err != nil { // check only the queue: the pair's other end has no link group
				return fmt.Errorf("veth %w", err)
			}
		}
		x.Index = have.Index
		if made || !have.Up {
			// The kernel may mark a link as dormant only after it has come up, and has got an address.
			if err := l.change.noLinkLocal(x.Name); err != nil {
				return fmt.Errorf("turn off the link-local address of %s: %w", x.Name, err)
			}
		}
		if have.Up {
			continue
		}
		if err := l.change.set(*x); err != nil {
			return fmt.Errorf("set %s up: %w", x.Name, err)
		}
		if !made {
			d.Say("veth %s: set up", x.Name)
		}
	}
	back, err := l.Index(s.Link)
	if err != nil {
		return fmt.Errorf("%s %w", s.Link, err)
	}
	at, err := l.redirectTarget(ctx, end.Index)
	if err != nil || at == back {
		return err
	}
	if !made {
		d.Say("veth %s: redirected to %s", end.Name, s.Link)
	}
	return l.redirectIngress(end.Index, back)
}

// isQueue reports whether packets of a container wait on the link.
func (l Link) isQueue() bool {
	return l.Kind == "veth" && strings.HasPrefix(l.Name, datapath.QueuePrefix)
}

func returnEnd(queue string) string {
	return returnPrefix + strings.TrimPrefix(queue, datapath.QueuePrefix)
}

// redirectIngress redirects all packets that arrive on one link to the ingress of another.
func (l *Links) redirectIngress(from, to int) error {
	hook := &netlink.Clsact{LinkIndex: from, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0)}
	if err := l.lib.QdiscDel(hook); err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("remove the old ingress redirect: %w", err)
	}
	if err := explainModule("sch_ingress", l.lib.QdiscAdd(hook)); err != nil {
		return err
	}
	act := netlink.NewMirredAction(to)
	act.MirredAction = netlink.TCA_INGRESS_REDIR
	return explainModule("cls_u32 or act_mirred", l.lib.FilterAdd(&netlink.U32{
		LinkIndex: from, Parent: netlink.HANDLE_MIN_INGRESS, Priority: 1, Protocol: unix.ETH_P_ALL,
		Actions: []netlink.Action{act},
	}))
}

// redirectTarget returns the index of the link to which a link's ingress is redirected, or 0.
func (l *Links) redirectTarget(ctx context.Context, index int) (int, error) {
	link := &netlink.GenericLink{Index: index}
	list, err := rtsock.Dump(ctx, func() ([]netlink.Filter, error) { return l.lib.FilterList(link, netlink.HANDLE_MIN_INGRESS) })
	if err != nil {
		return 0, fmt.Errorf("list filters: %w", err)
	}
	if len(list) != 1 {
		return 0, nil
	}
	u, ok := list[0].(*netlink.U32)
	if !ok || len(u.Actions) != 1 {
		return 0, nil
	}
	m, ok := u.Actions[0].(*netlink.MirredAction)
	if !ok || m.MirredAction != netlink.TCA_INGRESS_REDIR {
		return 0, nil
	}
	return m.Ifindex, nil
}

// bucketOn returns the token bucket of a link, or the zero bucket. The library can only list those of all links.
func (c *conn) bucketOn(index int) (b bucket, err error) {
	// The kernel replies only with NLM_F_ECHO, and for a link without a qdisc only with NLM_F_ACK.
	// Upstream: Linux 6.1.195, 7.2.13: net/sched/sch_api.c, qdisc_get_notify.
	req := nl.NewNetlinkRequest(unix.RTM_GETQDISC, unix.NLM_F_ECHO|unix.NLM_F_ACK)
	req.AddData(&nl.TcMsg{Family: nl.FAMILY_ALL, Ifindex: int32(index), Parent: netlink.HANDLE_ROOT})
	msgs, err := c.Execute(req, unix.RTM_NEWQDISC)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV) {
		return b, nil
	}
	if err != nil {
		return b, fmt.Errorf("read queueing discipline: %w", err)
	}
	for _, m := range msgs {
		if len(m) < nl.SizeofTcMsg {
			return b, fmt.Errorf("queueing discipline in %d bytes", len(m))
		}
		err = rtsock.EachAttr(m[nl.SizeofTcMsg:], func(kind uint16, data []byte) error {
			if kind != nl.TCA_OPTIONS {
				return nil
			}
			return rtsock.EachAttr(data, b.parse)
		})
	}
	return b, err
}

func (b *bucket) parse(kind uint16, data []byte) error {
	switch {
	case kind == nl.TCA_TBF_PARMS && len(data) >= nl.SizeofTcTbfQopt:
		q := nl.DeserializeTcTbfQopt(data)
		b.rate, b.ticks, b.limit = max(b.rate, uint64(q.Rate.Rate)), q.Buffer, q.Limit
	case kind == nl.TCA_TBF_RATE64 && len(data) == 8:
		b.rate = nl.NativeEndian().Uint64(data)
	}
	return nil
}

// ownedShapers returns the Shapers among the links. at has all links by their index.
func (l *Links) ownedShapers(ctx context.Context, list []Link, at map[int]Link) (all []datapath.Shaper, err error) {
	for _, x := range list {
		queue := x.isQueue()
		if !x.Ours() || x.Kind != "veth" || !queue && !x.bucket {
			continue
		}
		b, err := l.change.bucketOn(x.Index)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", x.Name, err)
		}
		s := datapath.Shaper{Link: x.Name, Rate: b.rate}
		if b.rate > 0 {
			s.Burst = datapath.ExactBurst(b.rate, b.ticks)
			s.Altered = bucketOf(s) != b
		}
		if queue {
			s.Link, s.From = datapath.QueuedOn(x.Name), true
			end := at[x.peer]
			back, err := l.redirectTarget(ctx, end.Index)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", x.Name, err)
			}
			s.Altered = s.Altered || !x.Up || !end.Up || at[back].Name != s.Link
		}
		all = append(all, s)
	}
	return all, nil
}

// removeBucket removes the token bucket from a container's link, if the link still exists.
func (l *Links) removeBucket(s datapath.Shaper) error {
	if s.From {
		return nil // the bucket was deleted with its queue link
	}
	have, err := l.change.get(s.Link)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil
	}
	if err != nil || !have.Ours() || !have.bucket {
		return err
	}
	err = l.lib.QdiscDel(&netlink.GenericQdisc{LinkIndex: have.Index, Parent: netlink.HANDLE_ROOT})
	if err != nil && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove the limit of %s: %w", s.Link, err)
	}
	return nil
}
