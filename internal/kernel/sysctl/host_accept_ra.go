package sysctl

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weftnet/weft/internal/datapath"
)

// keepRouters lets interfaces that learn their routes from router advertisements continue to do so while weft forwards.
// With accept_ra=1, the kernel ignores advertisements once forwarding is on, and the host loses its IPv6 default route.
// Interfaces that appear later, such as a card that is plugged in, start with the value in conf/default, except those
// from other namespaces. weft's links and the engine's bridges have accept_ra=0.
//
// Upstream: Linux 6.1.195, 7.2.13: include/net/ipv6.h, ipv6_accept_ra.
func (s *Settings) keepRouters(d *datapath.Done) error {
	entries, err := os.ReadDir(filepath.Join(s.root, IPv6.conf()))
	if err != nil {
		return fmt.Errorf("list interfaces with IPv6: %w", err)
	}
	for _, e := range entries {
		switch e.Name() {
		case "all", "lo":
			continue
		}
		name := filepath.Join(IPv6.conf(), e.Name(), "accept_ra")
		v, err := s.get(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the interface is gone
		}
		if err != nil {
			return err
		}
		if v != "1" {
			continue
		}
		if own, err := s.get(filepath.Join(IPv6.conf(), e.Name(), "forwarding")); err == nil && own == "1" {
			continue // the interface ignores advertisements by its own setting
		}
		if _, err := s.Set(name, "2"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		d.Say("%s: accept_ra=2, to keep its router while forwarding", e.Name())
	}
	return nil
}
