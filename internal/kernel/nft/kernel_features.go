package nft

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// tryLocked leaves out the rules that the kernel does not take.
func (f *Firewall) tryLocked(deadline time.Time) (err error) {
	all := ruleset.Able{Sockets: true, IPsec: true, Frames: true}
	if err := f.probeLocked(deadline, all); err == nil {
		return f.useLocked(all)
	} else if passing(err) {
		return err
	}
	if f.probeLocked(deadline, ruleset.Able{}) != nil {
		return nil // and the transaction that makes the tables tells why
	}
	try := func(one ruleset.Able, lacks string) bool {
		e := f.probeLocked(deadline, one)
		switch log := f.log.WithError(e); {
		case passing(e):
			err = e
		case e != nil && one.Frames:
			log.Warn("the kernel lacks " + lacks)
		case e != nil:
			log.Info("the kernel lacks " + lacks)
		}
		return e == nil
	}
	can := ruleset.Able{
		Sockets: try(ruleset.Able{Sockets: true}, "nft_socket: option publish=all serves no containers of other hosts here"),
		IPsec:   try(ruleset.Able{IPsec: true}, "XFRM: no network can have encrypted=ipsec"),
		Frames:  try(ruleset.Able{Frames: true}, "nftables for bridges: containers can send from addresses that are not theirs"),
	}
	if err != nil {
		return err
	}
	return f.useLocked(can)
}

// passing reports whether an error says nothing about what the kernel can do.
func passing(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.ENOMEM)
}

func (f *Firewall) useLocked(can ruleset.Able) (err error) {
	f.rs, err = ruleset.New(f.rs.Name, can)
	return err
}

// probeLocked creates a rule for each and removes it, in one transaction.
func (f *Firewall) probeLocked(deadline time.Time, can ruleset.Able) error {
	if err := f.dialLocked(); err != nil {
		return err
	}
	can.TryIn(f.conn)
	err := f.flushLocked(deadline)
	if err != nil {
		f.hangUpLocked()
	}
	return err
}

// framesLocked reports whether the kernel can judge the frames in a bridge.
func (f *Firewall) framesLocked() bool { return len(f.rs.Tables) > 1 }

// Frames reports whether the kernel has the table bridge weft.
func (f *Firewall) Frames() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.framesLocked()
}

// errNoFrames is returned for a policy that the kernel cannot keep.
var errNoFrames = errors.New("a policy needs a kernel with nftables for bridges (CONFIG_NF_TABLES_BRIDGE), and this one lacks it; remove the options policy, allow, deny and egress_policy")
