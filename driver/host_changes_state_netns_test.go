package driver

import (
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"
	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func (h changingHost) deleteNetwork(id string) {
	h.t.Helper()
	_, err := h.d.handleDeleteNetwork(h.t.Context(), wire.DeleteNetworkRequest{NetworkID: id})
	h.ok("DeleteNetwork", err)
}

func TestMoveToAnotherSubnetIsReportedAfterReboot(t *testing.T) {
	const moved = "parent lan0 has left the network's subnet, and now has 10.7.0.10/24"
	h := newChangingHost(t, "macvlan")
	boot := func(address, warning string) {
		t.Helper()
		h.sh("nft flush ruleset; ip -4 addr flush dev lan0; ip addr add " + address + " dev lan0")
		h.restart()
		h.wantParent("lan0", warning)
	}
	boot("10.7.0.10/24", "") // The host has never been in the subnet.
	h.change("ip addr add 10.9.0.10/24 dev lan0")
	boot("10.7.0.10/24", "") // It had only a second address there.
	boot("10.9.0.10/24", "")
	boot("10.7.0.10/24", moved)
	boot("169.254.3.4/16", "")
	boot("10.9.0.77/24", "")
	boot("10.7.0.10/24", moved)

	h.deleteNetwork(net1)
	h.network(net1, "macvlan", "false")
	boot("10.7.0.10/24", "")
}

func TestChangeOfHostAddressIsNotARepair(t *testing.T) {
	h := newChangingHost(t, "macvlan")
	h.run(t, net1, ep1, "20")
	log, logged := logtest.NewNullLogger()
	h.d.log = log
	wantLevel := func(script string, want logrus.Level) {
		t.Helper()
		if e := logged.LastEntry(); e == nil || e.Level != want || (h.d.drift.Repairs > 0) != (want == logrus.WarnLevel) {
			t.Errorf("%s: logged %v and repaired %q, want the level %s", script, e, h.d.drift.Repaired, want)
		}
		logged.Reset()
	}
	for _, script := range []string{
		"ip addr add 10.9.0.10/24 dev lan0",
		"ip -4 addr flush dev lan0; ip addr add 10.9.0.77/24 dev lan0",
		"ip -4 addr flush dev lan0",
		"ip addr add 10.7.0.10/24 dev lan0",
	} {
		h.change(script)
		wantLevel(script, logrus.InfoLevel)
	}

	h.sh("ip addr add fd00:9::10/64 dev lan0")
	waittest.Until(t, "duplicate address detection ends", func() bool {
		if _, err := h.d.Reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(h.sh("ip -6 route show fd00:9::20"), "src fd00:9::10")
	})
	h.change("true")
	wantLevel("an IPv6 address", logrus.InfoLevel)

	h.change("ip route del 10.9.0.20")
	wantLevel("a deleted route", logrus.WarnLevel)
}

func TestHostAccessOfTwoInstancesFollowsHostAddresses(t *testing.T) {
	first := newChangingHost(t, "macvlan")
	second := first
	second.machine = newInstance(t, "second", nil)
	second.network(net2, "macvlan", "true")
	box1, remove := first.run(t, net1, ep1, "20")
	box2, _ := second.run(t, net2, ep2, "21")
	for _, number := range []string{"10", "77"} {
		v4, v6 := "10.9.0."+number, "fd00:9::"+number
		first.change("ip addr flush dev lan0 scope global; ip addr add " + v4 + "/24 dev lan0; ip addr add " + v6 + "/64 dev lan0 nodad")
		second.change("true")
		first.idle("the second instance has followed")
		for _, to := range []string{v4 + ":22", "[" + v6 + "]:22", "10.8.0.1:22"} {
			wantReached(t, "both instances", true, connection{box1, to}, connection{box2, to})
		}
	}
	remove()
	first.deleteNetwork(net1)
	box2.Exec("ip", "neigh", "flush", "all")
	wantReached(t, "the second instance alone", true, connection{box2, "10.9.0.77:22"}, connection{box2, "10.8.0.1:22"})
	second.idle("the first instance has no network")
}

func TestHostSubInterfaceStaysForContainerWithoutRecord(t *testing.T) {
	for _, when := range []string{"during a restore", "beside an unclaimed network"} {
		t.Run(when, func(t *testing.T) {
			h := newChangingHost(t, "macvlan")
			h.change("ip addr add 10.9.0.10/24 dev lan0")
			_, removeRecorded := h.run(t, net1, ep1, "20")
			box, removeUnrecorded := h.run(t, net1, ep2, "21")
			if when == "during a restore" {
				h.d.BeginRestore()
				n := h.d.networks[net1]
				h.ok("lose a record", h.d.deleteEndpointRecord(t.Context(), n, n.endpoints[ep2]))
			} else {
				h.network(net2, "macvlan", "true")
				h.run(t, net2, ep3, "22")
				h.ok("lose a record", h.nets.Delete(t.Context(), record.NetworkKey(net2)))
				h.ok("lose a record", h.eps.Delete(t.Context(), record.EndpointKey(net1, ep2)))
				h.restart()
			}
			wantReached(t, "without a record", true, connection{box, "10.9.0.10:22"})
			removeRecorded()
			if !strings.Contains(h.sh("ip -br link"), record.OwnLink(net1)) {
				t.Fatal("the host sub-interface went with the last record")
			}
			wantReached(t, "without any record", true, connection{box, "10.9.0.10:22"})

			removeUnrecorded()
			h.d.EndRestore()
			if _, err := h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net2}); err != nil {
				t.Fatal(err)
			}
			h.change("true")
			if left := h.sh("ip -br link"); strings.Contains(left, "wfs") {
				t.Errorf("the idle network has left:\n%s", left)
			}
		})
	}
}
