package engine

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// The test decodes a response of Docker 20.10.
func TestServicesDecodesVIPsAndTasks(t *testing.T) {
	socket := serve(t, map[string]string{"/networks/green": `{"Name":"green","Services":{
		"web":{"VIP":"10.45.0.2","Ports":[],"LocalLBIndex":256,"Tasks":[
			{"Name":"web.3.b3","EndpointID":"e7","EndpointIP":"10.45.0.5","Info":null},` +
		`{"Name":"web.1.wl","EndpointID":"b2","EndpointIP":"10.45.0.3","Info":null}]},
		"direct":{"VIP":"<nil>","Ports":[],"Tasks":[{"Name":"direct.1.x","EndpointIP":"10.45.0.7"}]},
		"everywhere":{"VIP":"<nil>","Ports":[],"Tasks":[{"Name":"everywhere.n3rbq4trs8vhx1y0kgm2dpc5w.x","EndpointIP":"10.45.0.9"}]},
		"":{"VIP":"<nil>","Ports":[],"Tasks":[{"Name":"attached","EndpointIP":"10.45.0.8"}]}}}`})
	got, err := NewClient(socket).Services(t.Context(), "green")
	if err != nil {
		t.Fatal(err)
	}
	want := []Service{
		{"", netip.Addr{}, []Task{{"", netip.MustParseAddr("10.45.0.8"), 0, ""}}},
		{"direct", netip.Addr{}, []Task{{"", netip.MustParseAddr("10.45.0.7"), 1, "x"}}},
		{"everywhere", netip.Addr{}, []Task{{"", netip.MustParseAddr("10.45.0.9"), 0, "x"}}},
		{"web", netip.MustParseAddr("10.45.0.2"), []Task{{"b2", netip.MustParseAddr("10.45.0.3"), 1, "wl"}, {"e7", netip.MustParseAddr("10.45.0.5"), 3, "b3"}}},
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got, err := NewClient(socket).Services(t.Context(), "unknown"); len(got) > 0 || err != nil {
		t.Errorf("a network that this node does not have: %v, %v", got, err)
	}
}
