package nft

import (
	"errors"
	"os"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// probeSupportLocked finds out which nftables features the kernel has, and leaves out the rules that need missing
// ones.
func (f *Firewall) probeSupportLocked(deadline time.Time) (err error) {
	all := ruleset.FullSupport
	fibErr := f.probeForwardFIBLocked(deadline)
	if transient(fibErr) {
		return fibErr
	}
	all.ForwardFIB = fibErr == nil
	if err := f.probeLocked(deadline, all); err == nil {
		return f.useLocked(all)
	} else if transient(err) {
		return err
	}
	if f.probeLocked(deadline, ruleset.Support{}) != nil {
		return nil // the transaction that creates the tables will report the cause
	}
	try := func(one ruleset.Support, lacks string) bool {
		e := f.probeLocked(deadline, one)
		switch log := f.log.WithError(e); {
		case transient(e):
			err = e
		case e != nil && one.Frames:
			log.Warn("the kernel lacks " + lacks)
		case e != nil:
			log.Info("the kernel lacks " + lacks)
		}
		return e == nil
	}
	support := ruleset.Support{
		Sockets: try(ruleset.Support{Sockets: true}, "nft_socket: option publish=all serves no containers of other hosts here"),
		IPsec:   try(ruleset.Support{IPsec: true}, "XFRM: no network can have encrypted=ipsec"),
		Frames:  try(ruleset.Support{Frames: true}, "nftables for bridges: containers can send from addresses that are not theirs"),
		Writes:  try(ruleset.Support{Writes: true}, "permission for rules that write into packets, as in a user namespace: see weft doctor"),
	}
	if err != nil {
		return err
	}
	support.ForwardFIB = all.ForwardFIB
	f.noWrites = !support.Writes
	return f.useLocked(support)
}

// transient reports whether an error is temporary, and so says nothing about the kernel's features.
func transient(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.ENOMEM)
}

func (f *Firewall) useLocked(support ruleset.Support) (err error) {
	f.rs, err = ruleset.New(f.rs.Name, support)
	return err
}

// probeLocked returns an error if the kernel lacks one of the features. It leaves nothing behind.
func (f *Firewall) probeLocked(deadline time.Time, support ruleset.Support) error {
	return f.runProbeLocked(deadline, support.Probe)
}

// probeForwardFIBLocked returns an error if the kernel looks up no reverse path in the forward hook. That takes two
// transactions, because the kernel checks the hooks only of rules that remain at the end of one.
func (f *Firewall) probeForwardFIBLocked(deadline time.Time) error {
	t := &nftables.Table{Name: "probe." + f.rs.Name, Family: nftables.TableFamilyINet}
	if err := f.runProbeLocked(deadline, func(c *nftables.Conn) { ruleset.ProbeForwardFIB(c, t) }); err != nil {
		return err
	}
	return f.runProbeLocked(deadline, func(c *nftables.Conn) {
		c.AddTable(t) // another program may have flushed the ruleset meanwhile
		c.DelTable(t)
	})
}

// runProbeLocked runs one transaction.
func (f *Firewall) runProbeLocked(deadline time.Time, queue func(*nftables.Conn)) error {
	if err := f.dialLocked(); err != nil {
		return err
	}
	queue(f.conn)
	err := f.flushLocked(deadline)
	if err != nil {
		f.closeSocketLocked()
	}
	return err
}

// framesLocked reports whether the kernel supports the table bridge weft.
func (f *Firewall) framesLocked() bool { return len(f.rs.Tables) > 1 }

// Frames reports whether the kernel has the table bridge weft.
func (f *Firewall) Frames() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.framesLocked()
}

// WritesPackets reports whether the kernel accepts rules that write into packets.
func (f *Firewall) WritesPackets() bool { return !f.noWrites }

// errNoFrames is returned for a policy that the kernel cannot enforce.
var errNoFrames = errors.New("a policy needs a kernel with nftables for bridges (CONFIG_NF_TABLES_BRIDGE), and this one lacks it; " +
	"remove the options policy, allow, deny and egress_policy")
