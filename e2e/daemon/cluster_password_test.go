//go:build e2e

package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The settings come from Docker or systemd, which check nothing. The hosts meet, and restart, and are still new.
func TestNewClusterWithoutPasswordGetsNoOverlay(t *testing.T) {
	t.Parallel()
	all, _ := policyHosts(t, 2)
	restart := func(settings ...string) {
		for _, h := range all {
			h.Stop(t)
			h.Plugin = servetest.StartIn(t, h.ns, h.dir, append(settings, "UNDERLAY=lan0")...)
		}
		waittest.Until(t, "the hosts meet", func() bool { return len(statusOf(t, all[0].Plugin).Cluster.Peers) == 1 })
	}
	for range 2 {
		restart("PEERS=192.0.2.1,192.0.2.2")
		if status, answer := all[0].create(""); status == 200 || !strings.Contains(fmt.Sprint(answer), "set SECRET=-") {
			t.Fatalf("without a password: status %d, %v", status, answer)
		}
	}
	all[1].Must(t, "NetworkDriver.CreateNetwork", fmt.Sprintf(
		`{"NetworkID":%q,"Options":{"weft.restored":true,"com.docker.network.generic":{"mode":"overlay","vni":"8"}},"IPv4Data":[{"Pool":"10.45.0.0/16"}]}`,
		servetest.HexID("restored")))
	restart(testToken("192.0.2.1,192.0.2.2"))
	if status, answer := all[0].create(""); status != 200 {
		t.Errorf("with a password: status %d, %v", status, answer)
	}
}

// The hosts take the password one after the other, and cannot exchange messages in between.
func TestOverlayWithoutPasswordRestartsAndGetsOne(t *testing.T) {
	t.Parallel()
	all, _ := policyHosts(t, 2)
	var boxes []policyBox
	for _, h := range all {
		if status, answer := h.create(""); status != 200 {
			t.Fatal(answer)
		}
		boxes = append(boxes, h.run("box", "", h.n))
	}
	awaitSpread(t, boxes)
	for _, setting := range []string{"PEERS=192.0.2.1,192.0.2.2", testToken("192.0.2.1,192.0.2.2")} {
		for _, h := range all {
			h.Stop(t)
			h.Plugin = servetest.StartIn(t, h.ns, h.dir, setting, "UNDERLAY=lan0")
			h.AwaitServing(t)
			if !boxes[0].dials(boxes[1].addrs[0], 80, waittest.Timeout) {
				t.Fatalf("the containers are cut off after host %d has started with %.5s", h.n, setting)
			}
		}
		boxes = append(boxes, all[1].run("new", "", len(boxes)+1))
		awaitSpread(t, boxes)
	}
}
