//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlayWorksOnIPv6Underlay has three hosts with IPv6 tunnels, on a LAN with both families.
func TestOverlayWorksOnIPv6Underlay(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 3)
	for i, e := range all {
		_, own := e.hostAddrs()
		_, peer := all[(i+1)%len(all)].hostAddrs()
		if i == 0 {
			peer = "[" + peer + "]:7947"
			own = "eth9," + own // an interface that the host lacks must do no harm
		}
		e.count(t, "meta", "nfproto", "ipv4", "udp", "dport", "4793")
		e.installPlugin(t, "PEERS="+peer, "SECRET="+secret, "UNDERLAY="+own)
	}
	all.network(t, "blue")
	list := all.boxes(t, "blue")
	reachAll(t, list)
	checkMulticast(t, list)
	all.awaitEntries(t, "blue")
	for _, e := range all {
		_, own := e.hostAddrs()
		if got := e.overlay(t, "blue").local.String(); got != own {
			t.Errorf("%s: the tunnel is at %s, want %s", e.name, got, own)
		}
		if e.counted(t) {
			t.Errorf("%s got a tunnel's packets by IPv4", e.name)
		}
	}
	t.Run("mtu", func(t *testing.T) { all[:2].checkEqualMTUs(t, 1400, 1400-70) })
	all.end(t)
}

// TestOverlayAdoptsPathMTUOfTincVPN has two hosts on a VPN whose interface MTU is larger than the path MTU. Only
// UNDERLAY points to the VPN; no MTU is configured.
func TestOverlayAdoptsPathMTUOfTincVPN(t *testing.T) {
	t.Parallel()
	onlyNightly(t, "an underlay by tinc, which overlay tests without an engine")
	all := newMembers(t, 2)
	var outside, inside [2]netip.Addr
	for n := range all {
		outside[n], inside[n] = netip.MustParseAddr(underlayAddr(n+1)), netip.MustParseAddr(fmt.Sprint("192.0.2.", n+1))
	}
	for n, command := range netnstest.Tinc(t, outside, inside) {
		c := all[n].inNet(command...)
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { end(c) })
	}
	for n, e := range all {
		waittest.For(t, "the VPN", func() error {
			_, err := output(e.inNet("busybox", "ping", "-c", "1", "-W", "1", inside[1-n].String()))
			return err
		})
		e.installPlugin(t, "PEERS="+inside[1-n].String(), "SECRET="+secret, "UNDERLAY=tinc0")
	}
	all.network(t, "blue")
	list := all.boxes(t, "blue")
	reachAll(t, list)
	carry := func() {
		t.Helper()
		if _, err := list[0].probe("carry", list[2].addrs[0]+":80", "20000000"); err != nil {
			t.Error(err)
		}
	}
	carry()
	waitLong(t, "the status says what the VPN carries", func() error {
		out, err := output(all[0].inside(suite.weft, "status", "peers", "--socket", filepath.Join(all[0].state(t), "admin.sock")))
		if !strings.Contains(out, ", MTU 14") {
			return fmt.Errorf("%w in %s", cmp.Or(err, errors.New("no MTU")), out)
		}
		return nil
	})
	carry()
	waitLong(t, "the network follows", func() error {
		s, err := all[1].status()
		if err == nil && (len(s.Networks) != 1 || s.Networks[0].MTU >= 1450) {
			err = fmt.Errorf("networks %+v", s.Networks)
		}
		return err
	})
	carry()
	all.end(t)
}

// TestOverlayCoexistsWithBuiltinOverlay has a swarm of two hosts with a network of the built-in overlay, and one of
// weft's with the same VNI.
func TestOverlayCoexistsWithBuiltinOverlay(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 2)
	manager, worker := all[0], all[1]
	manager.initSwarm(t)
	worker.joinSwarm(t, manager, "worker")
	all.join(t)
	manager.must(t, "network", "create", "-d", "overlay", "--attachable", "--subnet", "10.48.0.0/16", "theirs")
	vni := manager.must(t, "network", "inspect", "-f", `{{index .Options "com.docker.network.driver.overlay.vxlanid_list"}}`, "theirs")
	var foreign, own []box
	for _, e := range all {
		e.must(t, e.overlayArgs("ours", 49, "-o", "vni="+vni)...)
	}
	for _, e := range all {
		e.run(t, "their-"+e.name, "--network", "theirs")
		e.run(t, "our-"+e.name, "--network", "ours")
		foreign = append(foreign, box{e, "their-" + e.name, e.addresses(t, "their-"+e.name, "theirs")})
		own = append(own, box{e, "our-" + e.name, e.addresses(t, "our-"+e.name, "ours")})
	}
	check := func() {
		reachAll(t, foreign)
		reachAll(t, own)
		all.awaitEntries(t, "ours")
	}
	check()
	for _, e := range all {
		if err := e.hasVNI(vni); err != nil {
			t.Error(err)
		}
	}
	// The built-in driver's devices come and go with its containers, weft's stay.
	manager.must(t, "rm", "-f", foreign[0].name)
	reachAll(t, own)
	manager.run(t, foreign[0].name, "--network", "theirs")
	foreign[0].addrs = manager.addresses(t, foreign[0].name, "theirs")
	check()
	for _, b := range foreign {
		b.e.must(t, "rm", "-f", b.name)
	}
	all.end(t)
	manager.removeSoon(t, "theirs")
	worker.must(t, "swarm", "leave")
	manager.must(t, "swarm", "leave", "--force")
}

// hasVNI fails unless weft's device has the VNI.
func (e *engine) hasVNI(vni string) error {
	out, err := output(e.inNet("ip", "-d", "-j", "link", "show", "type", "vxlan"))
	if err != nil {
		return err
	}
	var links []struct {
		Name string `json:"ifname"`
		Info struct {
			Data struct{ ID, Port int } `json:"info_data"`
		} `json:"linkinfo"`
	}
	if err := json.Unmarshal([]byte(out), &links); err != nil {
		return err
	}
	for _, l := range links {
		if strings.HasPrefix(l.Name, "wfx") && fmt.Sprint(l.Info.Data.ID) == vni && l.Info.Data.Port != 4789 {
			return nil
		}
	}
	return errors.New(e.name + ": no device of ours with VNI " + vni + " in " + out)
}
