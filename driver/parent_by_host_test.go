package driver

import (
	"encoding/json"
	"errors"
	"net/netip"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/plugin"
)

func createAsRestore(t *testing.T, r *rig, body string) {
	t.Helper()
	var req wire.CreateNetworkRequest
	if err := json.Unmarshal([]byte(body), &req); err != nil {
		t.Fatal(err)
	}
	req.Options[plugin.OptionRestored] = true
	if _, err := r.d.handleCreateNetwork(t.Context(), req); err != nil {
		t.Fatal(err)
	}
}

func TestPerHostParentMatchesInexactHostName(t *testing.T) {
	for _, c := range []struct {
		id, option, want string
		restored         bool
	}{
		{id: net1, option: "HOST1:ens3,*:wlan0", want: "ens3"},
		{id: net1, option: "host1.lan : ens3,", want: "ens3"},
		{id: net1, option: " Auto ", want: "ens3"},
		{id: swm1, option: "HOST1:wlan0,*:ens3", want: "ens3"},
		{id: net1, option: "HOST1:ens3,*:wlan0", want: "ens3", restored: true},
		{id: net1, option: "HOST1:gone0,*:ens3", want: "ens3", restored: true},
	} {
		r := newMultihomed(t)
		body := createNetwork(c.id, "10.3.0.0/24", `{"mode":"macvlan","parent":"`+c.option+`"}`)
		if c.restored {
			createAsRestore(t, r, body)
		} else {
			r.must("CreateNetwork", body)
		}
		if got := r.d.networks[c.id].rec.Options.Parent; got != c.want {
			t.Errorf("%+v: the parent is %s", c, got)
		}
	}
}

func TestMisreadIPAMOptionsRefuseOnlyNewNetworks(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) {
		c.CheckNewNetwork = func(string, string, netip.Prefix) error { return errors.New("ipam option range: misread") }
	})
	r.refused("CreateNetwork", createNetwork(net1, "10.3.0.0/24", `{}`), "misread")
	r.empty()
	r.must("CreateNetwork", createNetwork(swm1, "10.4.0.0/24", `{}`))
	createAsRestore(t, r, createNetwork(net1, "10.3.0.0/24", `{}`))
	r.must("CreateNetwork", createNetwork(net1, "10.3.0.0/24", `{}`))
}
