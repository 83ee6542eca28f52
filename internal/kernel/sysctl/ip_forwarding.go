package sysctl

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// Family is an IP family, by its name in messages.
type Family string

// The values of Family.
const (
	IPv4 Family = "IPv4"
	IPv6 Family = "IPv6"
)

// Families lists both IP families.
var Families = []Family{IPv4, IPv6}

// ForwardingName returns the name of the sysctl that turns forwarding on, as people type it.
func (f Family) ForwardingName() string { return strings.ReplaceAll(f.forwardingPath(), "/", ".") }

func (f Family) forwardingPath() string {
	if f == IPv6 {
		return Forward6
	}
	return Forward4
}

// conf has a directory for each interface of the family, and the directories all and default.
func (f Family) conf() string {
	if f == IPv6 {
		return "net/ipv6/conf"
	}
	return "net/ipv4/conf"
}

func (f Family) loopbackPath() string { return f.conf() + "/lo/forwarding" }

// Forwarding is a value of net.ipv4.ip_forward or net.ipv6.conf.all.forwarding. Linux forwards with any value but 0, and
// returns the value as it was written. Most programs write 1, but some recipes for IPv6 routers write 2, like weft.
//
// Upstream: seen on Linux 6.18, 7.3.
type Forwarding string

// The values of Forwarding.
const (
	ForwardingOff           Forwarding = "0"
	ForwardingForAll        Forwarding = "1"
	ForwardingForContainers Forwarding = "2"
)

// weft signs its 2 with a value of lo's forwarding sysctl, which affects no packet. The signature outlasts a flush of
// the firewall, but neither a boot nor the next change of forwarding, which Linux copies to lo. In IPv6, it copies an
// unchanged value too. The signature has one digit, because Linux 5.10 reports one byte as written, so that the last
// digit would replace the whole.
//
// Upstream: seen on Linux 5.10, 7.3.
const signature Forwarding = "7"

// acceptRedirects4 is set to 1 by Linux whenever IPv4 forwarding is turned off.
//
// Upstream: seen on Linux 6.18.
const acceptRedirects4 = "net/ipv4/conf/all/accept_redirects"

// ForwardingState has the sysctls that show who has turned on forwarding in one family.
type ForwardingState struct {
	All      Forwarding // the value for the whole host
	loopback Forwarding // read only if All is ForwardingForContainers
}

// Signed reports whether forwarding is on for containers, with weft's signature.
func (s ForwardingState) Signed() bool {
	return s.All == ForwardingForContainers && s.loopback == signature
}

// Copied reports whether lo has the 2 that Linux has copied to it.
func (s ForwardingState) Copied() bool { return s.loopback == ForwardingForContainers }

// ForwardingState reads the state of forwarding. On a kernel without the family, forwarding is off.
func (s *Settings) ForwardingState(f Family) (state ForwardingState, err error) {
	state.All, err = s.forwarding(f.forwardingPath())
	if state.All == ForwardingForContainers {
		state.loopback, err = s.forwarding(f.loopbackPath())
	}
	return state, err
}

func (s *Settings) forwarding(name string) (Forwarding, error) {
	value, err := s.get(name)
	if errors.Is(err, fs.ErrNotExist) {
		return ForwardingOff, nil
	}
	return Forwarding(value), err
}

// SignForwarding adds weft's signature, unless forwarding is no longer 2. The host keeps the routers that it has learned.
func (s *Settings) SignForwarding(f Family, d *datapath.Done) error {
	if f == IPv6 {
		if err := s.keepRouters(d); err != nil {
			return err
		}
	}
	if now, err := s.forwarding(f.forwardingPath()); err != nil || now != ForwardingForContainers {
		return err
	}
	_, err := s.Set(f.loopbackPath(), string(signature))
	if errors.Is(err, fs.ErrNotExist) { // lo can be renamed.
		return nil
	}
	return err
}

// SwapForwarding changes the host's forwarding, unless it no longer has the value from. The host keeps the routers that
// it has learned, and interfaces on which somebody has turned forwarding on keep that setting.
func (s *Settings) SwapForwarding(f Family, from, to Forwarding, d *datapath.Done) error {
	kept, err := s.interfaceForwarding(f)
	if err != nil {
		return err
	}
	// Turning IPv6 forwarding on, even on one interface, deletes the learned default routes of all that lack accept_ra=2.
	if f == IPv6 && (to != ForwardingOff || len(kept) > 0) {
		if err := s.keepRouters(d); err != nil {
			return err
		}
	}
	if f == IPv4 && to == ForwardingOff { // A hardened host must not begin to accept ICMP redirects.
		if kept[acceptRedirects4], err = s.get(acceptRedirects4); err != nil {
			return err
		}
	}
	if now, err := s.forwarding(f.forwardingPath()); err != nil || now != from {
		return err
	}
	if _, err := s.Set(f.forwardingPath(), string(to)); err != nil {
		return err
	}
	d.Say("sysctl %s=%s", f.ForwardingName(), to)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		if _, err := s.Set(name, kept[name]); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// interfaceForwarding returns the forwarding sysctls of single interfaces, and of default, that are 1. Linux copies each
// change of the host's forwarding to every interface, and a 0 also clears their force_forwarding.
//
// Upstream: seen on Linux 7.3.
func (s *Settings) interfaceForwarding(f Family) (map[string]string, error) {
	entries, err := os.ReadDir(filepath.Join(s.root, f.conf()))
	if err != nil {
		return nil, fmt.Errorf("list interfaces with %s: %w", f, err)
	}
	values := map[string]string{}
	for _, e := range entries {
		if e.Name() == "all" {
			continue
		}
		for _, key := range []string{"forwarding", "force_forwarding"} {
			name := filepath.Join(f.conf(), e.Name(), key)
			value, err := s.get(name)
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // The interface may be gone, or the kernel may lack the key.
				return nil, err
			}
			if value == "1" {
				values[name] = value
			}
		}
	}
	return values, nil
}
