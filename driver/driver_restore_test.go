package driver

import (
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"
	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

func (r *rig) report() status.Status {
	r.t.Helper()
	s, err := r.d.Status(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

// adopt calls Adopt to rebuild the record of a running container's endpoint.
func (r *rig) adopt(endpoint, v4, v6, mac string) error {
	return r.d.Adopt(r.t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: endpoint,
		Interface: &wire.EndpointInterface{Address: v4, AddressIPv6: v6, MacAddress: mac}}, "/var/run/docker/netns/0123456789ab", true)
}

// In TestAdoptRebuildsRecordsWithoutChangingKernel, a network is created again under a running container whose records
// were lost. The records are as before, and the kernel is not changed.
func TestAdoptRebuildsRecordsWithoutChangingKernel(t *testing.T) {
	r := newRunningRig(t)
	want := r.kernel.text()
	before, err := r.d.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r.lose()
	r.must("CreateNetwork", createDual(""))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	for range 2 { // The restore command may be repeated.
		if err := r.adopt(ep1, "10.1.0.2/24", "fd00:1::2/64", before.Endpoints[0].MAC.String()); err != nil {
			t.Fatal(err)
		}
	}
	r.idle()
	if got := r.kernel.text(); got != want {
		t.Errorf("the kernel was changed: %s", cmp.Diff(want, got))
	}
	after, err := r.d.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	after.Drift = before.Drift
	if diff := cmp.Diff(asJSON(t, before), asJSON(t, after)); diff != "" {
		t.Errorf("status before (-) and after (+):\n%s", diff)
	}
	if err := r.adopt(ep2, "10.1.0.3/24", "", ""); !errors.Is(err, plugin.ErrInterfaceGone) {
		t.Errorf("an endpoint without a link: %v", err)
	}
	r.must("RevokeExternalConnectivity", `{"NetworkID":"`+net1+`","EndpointID":"`+ep1+`"}`)
	r.must("Leave", `{"NetworkID":"`+net1+`","EndpointID":"`+ep1+`"}`)
	r.must("DeleteEndpoint", `{"NetworkID":"`+net1+`","EndpointID":"`+ep1+`"}`)
	r.drain()
	if got := r.kernel.text(); strings.Contains(got, "8080") || strings.Contains(got, veth1) {
		t.Errorf("left of the endpoint:\n%s", got)
	}
}

// In TestPublishReopensPortsOfAdoptedEndpoint, the kernel has lost a container's ports. A port number that weft chose
// may change. A known port stays, and a second attempt changes nothing.
func TestPublishReopensPortsOfAdoptedEndpoint(t *testing.T) {
	r := newRunningRig(t)
	mac := r.report().Endpoints[0].MAC.String()
	r.lose()
	clear(r.kernel.elements)
	r.must("CreateNetwork", createDual(""))
	if err := r.adopt(ep1, "10.1.0.2/24", "fd00:1::2/64", mac); err != nil {
		t.Fatal(err)
	}
	req := plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1, Options: map[string]any{plugin.OptionPortMap: []map[string]int{
		{"Proto": 6, "Port": 80, "HostPort": 8080, "HostPortEnd": 8080}, {"Proto": 6, "Port": 81},
	}}}
	for _, c := range []struct{ exit, changed bool }{{false, false}, {true, true}, {true, false}} {
		changed, err := r.d.Publish(t.Context(), req, c.exit)
		if err != nil || (len(changed) == 1 && strings.HasPrefix(changed[0], "port 81/tcp has another host port")) != c.changed {
			t.Errorf("%+v: %q, %v", c, changed, err)
		}
	}
	if !strings.Contains(r.kernel.text(), "8080") {
		t.Errorf("port 8080 is closed:\n%s", r.kernel.text())
	}
	r.idle()
}

// TestRestoredNetworkKeepsAntispoofSetting checks that a restored network has anti-spoofing off if and only if its
// containers run without it.
func TestRestoredNetworkKeepsAntispoofSetting(t *testing.T) {
	for name, c := range map[string]struct {
		change func(k *fakeKernel)
		want   bool
	}{
		"checked": {func(*fakeKernel) {}, false},
		"of a release without the check": {func(k *fakeKernel) {
			maps.DeleteFunc(k.elements, func(e datapath.Element, _ datapath.Element) bool { return e.Set.Switched() })
		}, true},
		"flushed": {func(k *fakeKernel) { clear(k.elements) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunningRig(t)
			mac := r.report().Endpoints[0].MAC.String()
			r.lose()
			c.change(r.kernel)
			got, err := r.d.Unchecked(t.Context(), []string{ep1, ep2})
			if err != nil || got != c.want {
				t.Fatalf("%t, %v, want %t", got, err, c.want)
			}
			if !got {
				return
			}
			r.must("CreateNetwork", createDual(""))
			if err := r.d.Uncheck(t.Context(), net1); err != nil {
				t.Fatal(err)
			}
			if err := r.adopt(ep1, "10.1.0.2/24", "fd00:1::2/64", mac); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(r.kernel.text(), "ports {") || !r.report().Networks[0].Unchecked {
				t.Errorf("its containers are checked:\n%s", r.kernel.text())
			}
		})
	}
}

func asJSON(t *testing.T, v any) string {
	t.Helper()
	b, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestRepairDuringRestoreKeepsRouteOfLANContainer(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"the restore ends":           func(r *rig) { r.d.EndRestore() },
		"the command is interrupted": func(r *rig) { r.clock.pass(restoreTimeout) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			create := createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0","host_access":"true"}`)
			r.must("CreateNetwork", create)
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
			r.must("Join", joinBody(net1, ep1))
			r.kernel.carry(t)
			r.lose()

			r.d.BeginRestore()
			r.must("CreateNetwork", create)
			r.idle()
			if len(r.kernel.routes) != 1 {
				t.Fatalf("the route to the container is gone:\n%s", r.kernel.text())
			}

			end(r)
			r.reconcile()
			if len(r.kernel.routes) != 0 {
				t.Errorf("the route stays although no container was restored:\n%s", r.kernel.text())
			}
		})
	}
}
