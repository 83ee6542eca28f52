package driver

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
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
	r := savedPortsRig(t, "", func(c *Config) {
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
