package driver

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/handover"
)

// replaceNet1 replaces net1 by net2, as `weft network update` does. It returns the record of net2 before the import.
func (r *rig) replaceNet1(changes map[string]string) record.Network {
	r.t.Helper()
	x, err := r.d.ExportNetwork(r.t.Context(), handover.ExportRequest{Network: net1, Removing: true})
	if err != nil {
		r.t.Fatal(err)
	}
	handover.SetOptions(x.Defaults, x.Overrides)
	handover.SetOptions(x.Defaults, changes)
	options, err := json.Marshal(x.Defaults)
	if err != nil {
		r.t.Fatal(err)
	}
	r.deleteNetwork(net1)
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", string(options)))
	created, _ := r.d.networkRecord(net2)
	for range 2 {
		if err := r.d.ImportNetwork(r.t.Context(), handover.ImportRequest{Network: net2, State: x.State}); err != nil {
			r.t.Fatal(err)
		}
		r.restart()
	}
	return created
}

func TestSuccessorHasPolicyAtOnceAndPortsOfStoppedContainer(t *testing.T) {
	r := savedPortsRig(t, "", func(c *testConfig) {
		c.KeepTime = func(string, netip.Prefix) (time.Duration, bool) { return 0, true }
	})
	r.setLANOnlyPolicy()
	old, _ := r.d.networkRecord(net1)
	if created := r.replaceNet1(nil); !record.Equal(created.Options.Policy, old.Options.Policy) {
		t.Errorf("created with the policy %s", created.Options.Policy)
	}
	if now, _ := r.d.networkRecord(net2); now.PolicySet != old.PolicySet {
		t.Errorf("the policy's timestamp is %d, want %d", now.PolicySet, old.PolicySet)
	}
	r.wantPortsOfRemovedNetworks("")
	r.startOn(net2, ep2, "10.1.0.3/24")
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
}

func TestSuccessorThatAdmitsFurtherClientsKeepsPortsClosed(t *testing.T) {
	r := savedPortsRig(t, `{"host_firewall":"true"}`, defaultConfig)
	r.replaceNet1(map[string]string{"host_firewall": "false"})
	r.startOn(net2, ep2, "10.1.0.3/24")
	r.wantOpen()
}

func TestSuccessorKeepsHostFirewallAndAntispoof(t *testing.T) {
	r := savedPortsRig(t, `{"host_firewall":"true"}`, defaultConfig)
	if err := r.d.SetAntispoof(t.Context(), net1, false); err != nil {
		t.Fatal(err)
	}
	if o := r.replaceNet1(nil).Options; !o.HostFirewall || !o.NoAntispoof {
		t.Errorf("created with %+v", o)
	}
}

func TestSuccessorRelaysNoFurtherServiceTypes(t *testing.T) {
	for _, protocols := range []string{"mdns", "mdns,ssdp"} {
		body := createNetwork(net1, "10.1.0.0/24", `{"discovery":"`+protocols+`"}`)
		for request, want := range map[string]string{body: "default", asRestored(body): "_ipp._tcp"} {
			r := newRig(t)
			r.must("CreateNetwork", request)
			types := r.replaceNet1(map[string]string{"discovery": protocols}).Options.Discovery.Types
			if !slices.Contains(types, want) || slices.Contains(types, "_smb._tcp") != (request == body) {
				t.Errorf("%s: got %v", request, types)
			}
		}
	}
}

func (r *rig) exportNet1(changed ...string) (*handover.Export, error) {
	return r.d.ExportNetwork(r.t.Context(), handover.ExportRequest{Network: net1, Changed: changed})
}

func TestExportRefusesFaultUnlessItsOptionChanges(t *testing.T) {
	for option, options := range map[string]string{
		"discovery_lan": `{"discovery":"mdns","discovery_lan":"lan9"}`,
		"host_access":   `{"mode":"ipvlan","parent":"lan9","host_access":"true"}`,
	} {
		r := newRig(t)
		link := datapath.LinkFacts{Name: "lan9", Up: true, MTU: 1500}
		r.host.card(link)
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
		link.Strict = true
		if option == "discovery_lan" {
			link.Master = "br0"
		}
		r.host.card(link)
		if _, err := r.exportNet1("mtu"); err == nil {
			t.Errorf("%s: not refused", option)
		}
		if _, err := r.exportNet1(option); err != nil {
			t.Error(err)
		}
	}
}

func TestExportRefusesSubnetThatHostHasJoined(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.host.addressed = map[string][]netip.Prefix{"vpn0": {netip.MustParsePrefix("10.1.0.2/16")}}
	if _, err := r.exportNet1(); err == nil {
		t.Error("not refused")
	}
}

// clusterWithMTU gives each network one MTU.
type clusterWithMTU struct {
	cluster
	mtu int
}

func (c clusterWithMTU) Admit(_ context.Context, n *record.Network) error {
	n.MTU = c.mtu
	return nil
}

type spanningBridge struct{ mode.Bridge }

func (spanningBridge) Traits(record.Network) mode.Traits { return mode.Traits{Spans: true} }

func TestExportKeepsMTUOfUnreachableHost(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mtu":"1300"}`))
	backend, former := r.d.backends[record.ModeBridge], r.d.cluster
	r.d.backends[record.ModeBridge] = spanningBridge{}
	for chosen, want := range map[int]string{1300: "", 1450: "1300"} {
		r.d.cluster = clusterWithMTU{mtu: chosen}
		if x, err := r.exportNet1(); err != nil || x.Defaults["mtu"] != want {
			t.Errorf("if the cluster chooses %d: got %+v, %v", chosen, x, err)
		}
	}
	r.d.backends[record.ModeBridge], r.d.cluster = backend, former
}

func TestExportRefusesMisreadOptionOnlyIfTheSuccessorWouldOpenMore(t *testing.T) {
	for options, refused := range map[string]bool{
		`{"deny":"* -> 192.168.1"}`:                     false,
		`{"egress_allow":"192.168.1.x"}`:                false,
		`{"policy":"closed","allow":"10.0.0.1-9 -> *"}`: true,
	} {
		r := newRig(t)
		r.must("CreateNetwork", createNetwork(swm1, "10.1.0.0/24", options))
		if _, err := r.d.ExportNetwork(t.Context(), handover.ExportRequest{Network: swm1}); (err != nil) != refused {
			t.Errorf("%s: got %v", options, err)
		}
	}
}
