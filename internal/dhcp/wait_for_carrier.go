package dhcp

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/supervise"
)

// ErrLinkNotReady is wrapped by link errors that may clear within seconds: at boot, network cards come up while
// weft starts.
var ErrLinkNotReady = errors.New("the link is not usable yet")

// ErrNoLink means that the host has no link of the given name.
var ErrNoLink error = notYet("there is no such link; connect the card, or check its name with `ip link`")

// linkPoll is the interval between checks of a link that is not ready.
const linkPoll = 50 * time.Millisecond

// dial opens the socket, and waits for the link to become usable if patient is set.
func (x *exchange) dial(ctx context.Context, s Identity, within time.Duration, patient bool) (err error) {
	for end := time.Now().Add(within); ; {
		link := x.client.locate(ctx, x.link, x.within.Addr())
		x.conn, err = dial(link, s, x.within.Addr().Is6())
		if !patient || !errors.Is(err, ErrLinkNotReady) || time.Now().After(end) {
			return err
		}
		if errors.Is(err, ErrNoLink) && x.client.MayAwaitLink != nil && !x.client.MayAwaitLink(ctx, x.link) {
			return err
		}
		if !supervise.Sleep(ctx, linkPoll) {
			return err
		}
	}
}

// usable returns the index of a link if it is up and has a carrier.
func usable(fd int, link string) (int, error) {
	req, err := unix.NewIfreq(link)
	if err != nil {
		return 0, fmt.Errorf("%q is not the name of a link", link)
	}
	var flags, hardware uint16
	if err = unix.IoctlIfreq(fd, unix.SIOCGIFFLAGS, req); err == nil {
		flags = req.Uint16()
		err = unix.IoctlIfreq(fd, unix.SIOCGIFHWADDR, req)
		hardware = req.Uint16()
	}
	if err == nil {
		err = unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, req)
	}
	switch {
	case errors.Is(err, unix.ENODEV):
		return 0, ErrNoLink
	case err != nil:
		return 0, fmt.Errorf("look up link: %w", err)
	case flags&unix.IFF_LOOPBACK != 0 || hardware != unix.ARPHRD_ETHER:
		return 0, errors.New("the link is not Ethernet; choose the link to the LAN")
	case flags&unix.IFF_UP == 0:
		return 0, notYet("the link is down; set it up")
	case flags&unix.IFF_RUNNING == 0:
		return 0, notYet("the link " + errtext.NoCarrier + "; check the cable, or a bridge's ports")
	}
	return int(req.Uint32()), nil
}

// notYet is a temporary error of a link.
type notYet string

func (e notYet) Error() string        { return string(e) }
func (e notYet) Is(target error) bool { return target == ErrLinkNotReady }
