package sysctl

import (
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// The sub-interface for a LAN container's published ports must not make weft change src_valid_mark for the whole host.
func TestLinkWithItsOwnSrcValidMarkDoesNotIgnoreMarks(t *testing.T) {
	host := netnstest.Enter(t)
	host.Exec("sysctl", "-w", "net.ipv4.conf.all.src_valid_mark=0", "net.ipv4.conf.default.src_valid_mark=0",
		"net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0", "net.ipv4.conf.lo.rp_filter=0")
	host.Exec("ip", "link", "add", "own0", "type", "veth", "peer", "name", "other0")
	s := find(t.TempDir())
	if err := s.PortsOnly("veth", "own0", &datapath.Done{}); err != nil {
		t.Fatal(err)
	}
	if ignores, err := s.IgnoresMarks(); ignores || err != nil {
		t.Errorf("with only weft's link: ignores marks: %t, %v", ignores, err)
	}
	host.Exec("sysctl", "-w", "net.ipv4.conf.other0.rp_filter=2")
	if ignores, err := s.IgnoresMarks(); !ignores || err != nil {
		t.Errorf("with another link that filters: ignores marks: %t, %v", ignores, err)
	}
}
