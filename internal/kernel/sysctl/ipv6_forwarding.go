package sysctl

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weftnet/weft/internal/datapath"
)

// Forwarding is a value of net.ipv6.conf.all.forwarding. Linux forwards with any value but 0, and returns the value as
// it was written. Most programs write 1, but some recipes for routers write 2, like weft.
//
// Upstream: seen on Linux 7.3.
type Forwarding string

// The values of Forwarding.
const (
	ForwardingOff           Forwarding = "0"
	ForwardingForAll        Forwarding = "1"
	ForwardingForContainers Forwarding = "2"
)

// ipv6Conf has a directory for each interface with IPv6, and the directories all and default.
const ipv6Conf = "net/ipv6/conf"

// weft signs its 2 with a value of net.ipv6.conf.lo.forwarding, which affects no packet. The signature outlasts a flush of
// the firewall, but neither a boot nor the next write of all/forwarding, which Linux copies to lo even if it is the same.
// It has one digit, because Linux 5.10 reports one byte as written, so that the last digit would replace the whole.
//
// Upstream: seen on Linux 5.10, 7.3.
const (
	loopbackForwarding            = ipv6Conf + "/lo/forwarding"
	signature          Forwarding = "7"
)

// IPv6State has the forwarding sysctls that show who has turned IPv6 forwarding on.
type IPv6State struct {
	All      Forwarding // net.ipv6.conf.all.forwarding
	loopback Forwarding
}

// Signed reports whether forwarding is on for containers, with weft's signature.
func (s IPv6State) Signed() bool { return s.All == ForwardingForContainers && s.loopback == signature }

// Copied reports whether lo has the value that Linux copies to it with each write of all/forwarding.
func (s IPv6State) Copied() bool { return s.loopback == s.All }

// IPv6Forwarding reads the state of IPv6 forwarding. On a kernel without IPv6, forwarding is off.
func (s *Settings) IPv6Forwarding() (IPv6State, error) {
	all, allErr := s.forwarding(Forward6)
	loopback, loopbackErr := s.forwarding(loopbackForwarding)
	return IPv6State{All: all, loopback: loopback}, errors.Join(allErr, loopbackErr)
}

func (s *Settings) forwarding(name string) (Forwarding, error) {
	value, err := s.get(name)
	if errors.Is(err, fs.ErrNotExist) {
		return ForwardingOff, nil
	}
	return Forwarding(value), err
}

// SignIPv6Forwarding adds weft's signature, unless net.ipv6.conf.all.forwarding is no longer 2. The host keeps the routers
// that it has learned.
func (s *Settings) SignIPv6Forwarding(d *datapath.Done) error {
	if err := s.keepRouters(d); err != nil {
		return err
	}
	if now, err := s.forwarding(Forward6); err != nil || now != ForwardingForContainers {
		return err
	}
	_, err := s.Set(loopbackForwarding, string(signature))
	if errors.Is(err, fs.ErrNotExist) { // lo can be renamed.
		return nil
	}
	return err
}

// SwapIPv6Forwarding changes net.ipv6.conf.all.forwarding, unless it no longer has the value from. The host keeps the
// routers that it has learned, and interfaces on which somebody has turned forwarding on keep that setting.
func (s *Settings) SwapIPv6Forwarding(from, to Forwarding, d *datapath.Done) error {
	own, err := s.interfaceForwarding()
	if err != nil {
		return err
	}
	// Turning forwarding on, even on one interface, deletes the learned default routes of all that lack accept_ra=2.
	if to != ForwardingOff || len(own) > 0 {
		if err := s.keepRouters(d); err != nil {
			return err
		}
	}
	if now, err := s.forwarding(Forward6); err != nil || now != from {
		return err
	}
	if _, err := s.Set(Forward6, string(to)); err != nil {
		return err
	}
	d.Say("sysctl net.ipv6.conf.all.forwarding=%s", to)
	var errs []error
	for _, name := range own {
		if _, err := s.Set(name, "1"); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// interfaceForwarding returns the forwarding sysctls of single interfaces, and of default, that are 1. Linux copies each
// write of all/forwarding to every interface, and a 0 also clears their force_forwarding.
//
// Upstream: seen on Linux 7.3.
func (s *Settings) interfaceForwarding() (names []string, err error) {
	entries, err := os.ReadDir(filepath.Join(s.root, ipv6Conf))
	if err != nil {
		return nil, fmt.Errorf("list interfaces with IPv6: %w", err)
	}
	for _, e := range entries {
		if e.Name() == "all" {
			continue
		}
		for _, key := range []string{"forwarding", "force_forwarding"} {
			name := filepath.Join(ipv6Conf, e.Name(), key)
			value, err := s.get(name)
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // The interface may be gone, or the kernel may lack the key.
				return nil, err
			}
			if value == "1" {
				names = append(names, name)
			}
		}
	}
	return names, nil
}
