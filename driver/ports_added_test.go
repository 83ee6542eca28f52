package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/plugin"
)

// addPorts and removePorts stand for `weft publish` and `weft unpublish` of the container web. The body of such a call
// lists the ports.
const (
	addPorts    = "AddPorts"
	removePorts = "RemovePorts"
)

// addedActs returns the calls for a container that gets ports while it runs.
func addedActs(options string) []act {
	return []act{
		{method: "CreateNetwork", body: createDual(options)},
		{method: "CreateEndpoint", body: createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")},
		{method: "Join", body: joinBody(net1, ep1)},
		{method: "ProgramExternalConnectivity", body: program(net1, ep1)},
		{method: addPorts, body: "8080:80", opens: true},
		{method: addPorts, body: "53:53/udp 9000-9001:9000-9001"},
		{method: removePorts, body: "8080", undoes: true},
		{method: "DeleteNetwork", body: `{"NetworkID":"` + net1 + `"}`, undoes: true},
	}
}

// changePorts publishes or unpublishes ports of the container web. A repeated removal counts as a success.
func (r *rig) changePorts(method, ports string) error {
	req := webPorts(ports)
	req.Endpoints[0].Named = true
	if method == addPorts {
		_, err := r.d.AddPorts(r.t.Context(), req)
		return err
	}
	if _, err := r.d.RemovePorts(r.t.Context(), req); !errors.Is(err, publish.ErrNotAdded) && !errors.Is(err, publish.ErrNoneAdded) {
		return err
	}
	return nil
}

// webPorts returns a request about the container web, which may have ep1 on net1 and ep2 on net2.
func webPorts(ports string) publish.Request {
	return publish.Request{
		Container: "web", Ports: strings.Fields(ports),
		Endpoints: []publish.Place{{Network: net1, Endpoint: ep1}, {Network: net2, Endpoint: ep2}},
	}
}

// mustAdd publishes ports of the container web.
func (r *rig) mustAdd(ports string) publish.Answer {
	r.t.Helper()
	a, err := r.d.AddPorts(r.t.Context(), webPorts(ports))
	if err != nil {
		r.t.Fatal(err)
	}
	return a
}

// startOn makes the engine's calls for a container with one network.
func (r *rig) startOn(network, endpoint, addr string, bindings ...string) {
	r.t.Helper()
	r.must("CreateEndpoint", createEndpoint(network, endpoint, addr, ""))
	r.must("Join", joinAlone(network, endpoint))
	r.kernel.moveIn(record.HostEnd(endpoint))
	r.must("ProgramExternalConnectivity", program(network, endpoint, bindings...))
}

// leaveNet1 makes the engine's calls for a container that leaves net1.
func (r *rig) leaveNet1(endpoint string) {
	r.t.Helper()
	for _, method := range []string{"RevokeExternalConnectivity", "Leave", "DeleteEndpoint"} {
		r.must(method, ids(net1, endpoint))
	}
	r.drain()
}

// wantOpen checks the open ports, except those on the host's IPv6 addresses, and that the kernel matches them.
func (r *rig) wantOpen(want ...string) {
	r.t.Helper()
	var got []string
	for _, e := range r.d.statusFromMemory().Endpoints {
		for _, p := range e.Ports {
			if !strings.HasPrefix(p.Host, "[") {
				got = append(got, fmt.Sprintf("%s>%s", strings.TrimPrefix(p.Host, "0.0.0.0:"), p.Container))
			}
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.t.Errorf("open ports %q, want %q", got, want)
	}
	r.idle()
}

func TestAddedPortsFollowDefaultRoute(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	given := binding(6, 80, "", 7080, 7080)
	r.startOn(net1, ep1, "10.1.0.2/24", given)
	if a := r.mustAdd("81 8080:80"); a.SavedPorts || !slices.Equal(a.Ports, []string{"8080:80/tcp", "32768:81/tcp"}) {
		t.Errorf("answer %+v", a)
	}
	r.mustAdd("8080:80")
	r.must("ProgramExternalConnectivity", program(net1, ep1, given))
	r.restart()
	r.wantOpen("32768>10.1.0.2:81", "7080>10.1.0.2:80", "8080>10.1.0.2:80")

	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.2.0.2/24", ""))
	r.must("Join", strings.Replace(joinBody(net2, ep2), "0123456789ab", ep1, 1))
	r.kernel.moveIn(record.HostEnd(ep2))
	r.leaveNet1(ep1)
	r.must("ProgramExternalConnectivity", program(net2, ep2, given))
	r.wantOpen("32768>10.2.0.2:81", "7080>10.2.0.2:80", "8080>10.2.0.2:80")

	if _, err := r.d.RemovePorts(t.Context(), webPorts("8080")); err != nil {
		t.Fatal(err)
	}
	r.must("ProgramExternalConnectivity", program(net2, ep2, given))
	r.wantOpen("32768>10.2.0.2:81", "7080>10.2.0.2:80")
}

func TestAddPortsRefusesConflictsAndChangesNothing(t *testing.T) {
	for _, c := range []struct{ options, ports, want string }{
		{"", "8081:80 9000:80", "publish port 80/tcp"},
		{"", "7080:81", "has this host port already, as 0.0.0.0:7080:80/tcp"},
		{"", "8082:80 8082:81", "8082:80/tcp asks for the same host port"},
		{"", "7080:80", "already published by -p"},
		{"", "1-40000:1-40000/udp", "at most 32768"},
		{`{"egress":"engine"}`, "8080:80", "egress=engine"},
		{`{"egress":"none"}`, "8080:80", "egress=none"},
	} {
		r := newRig(t)
		r.kernel.taken[netip.MustParseAddrPort("[::]:9000")] = true
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", c.options))
		r.startOn(net1, ep1, "10.1.0.2/24", binding(6, 80, "", 7080, 7080))
		before := r.kernel.text()
		if _, err := r.d.AddPorts(t.Context(), webPorts(c.ports)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s: %v, want %q", c.options, c.ports, err, c.want)
		}
		r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 7080, 7080)))
		if after := r.kernel.text(); after != before {
			t.Errorf("%s: left\n%s", c.ports, after)
		}
	}
}

func TestAddedPortsOpenAtContainerAddressIfRouted(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"com.docker.network.bridge.gateway_mode_ipv4":"routed"}`))
	r.startOn(net1, ep1, "10.1.0.2/24")
	if a := r.mustAdd("80 8080:80"); !strings.HasPrefix(a.Ports[0], "80/tcp at 10.1.0.2") {
		t.Errorf("answer %+v", a)
	}
	r.wantOpen(">10.1.0.2:80")
	r.must(removePorts, "8080")
	r.wantOpen(">10.1.0.2:80")
	r.must(removePorts, "80")
	r.wantOpen()
}

// TestRestoreClosesAddedPorts checks that after the records were lost, only the ports that the engine knows stay open.
func TestRestoreClosesAddedPorts(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.mustAdd("8080:80")
	mac := r.report().Endpoints[0].MAC
	r.lose()
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	if err := r.adopt(ep1, "10.1.0.2/24", "", mac.String()); err != nil {
		t.Fatal(err)
	}
	if _, err := r.d.Publish(t.Context(), plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1}, true); err != nil {
		t.Fatal(err)
	}
	r.wantOpen()
}

// namingRig returns a rig whose engine sends *containerName as the container's name with each address request, as Docker 29 does.
func namingRig(t *testing.T, containerName *string) *rig {
	t.Helper()
	r := newRigWith(t, func(c *testConfig) {
		c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return *containerName }
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	if !r.mustAdd("8080:80 8081:81").SavedPorts {
		t.Error("the ports are not saved")
	}
	r.leaveNet1(ep1)
	return r
}

func TestSavedPortsReopenAtContainerStart(t *testing.T) {
	containerName := "web"
	r := namingRig(t, &containerName)
	r.restart()
	containerName = "other" // This container gets web's address, and publishes one of web's host ports.
	r.startOn(net1, ep3, "10.1.0.2/24", binding(6, 90, "", 8080, 8080))
	r.wantOpen("8080>10.1.0.2:90")
	containerName = "web"
	r.startOn(net1, ep1, "10.1.0.3/24")
	r.wantOpen("8080>10.1.0.2:90", "8081>10.1.0.3:81")
	if r.warned("stays closed") != 1 {
		t.Error("no warning about the taken port")
	}
	r.leaveNet1(ep3)
	r.mustAdd("8080:80")
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")

	r.leaveNet1(ep1)
	if _, err := r.d.RemovePorts(t.Context(), publish.Request{Container: "web", Ports: []string{"8081"}}); err != nil {
		t.Fatal(err)
	}
	if got := r.d.statusFromMemory().Networks[0].SavedPorts["web"]; !slices.Equal(got, []string{"8080:80/tcp"}) {
		t.Errorf("status has %q", got)
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.empty()
}

// TestRenamedContainerGetsNoPortsOfItsOldName has a container that was started as web and renamed, and a new container
// named web.
func TestRenamedContainerGetsNoPortsOfItsOldName(t *testing.T) {
	containerName := "web"
	r := namingRig(t, &containerName)
	r.must(removePorts, "8080 8081")
	r.startOn(net1, ep3, "10.1.0.3/24")
	_, err := r.d.AddPorts(t.Context(), publish.Request{
		Container: "old", Ports: []string{"7080:80"}, Endpoints: []publish.Place{{Network: net1, Endpoint: ep3}},
	})
	if err != nil {
		t.Fatal(err)
	}
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.mustAdd("8080:80")
	r.leaveNet1(ep1)

	containerName = "old"
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.2.0.2/24", ""))
	r.must("Join", strings.Replace(joinBody(net2, ep2), "0123456789ab", ep3, 1))
	r.kernel.moveIn(record.HostEnd(ep2))
	r.wantOpen("7080>10.1.0.3:80")
}

// In TestRepeatedJoinAfterRenameOpensNoSavedPorts, the engine repeats Join for a container whose name has passed
// to another container.
func TestRepeatedJoinAfterRenameOpensNoSavedPorts(t *testing.T) {
	for _, calls := range [][]string{{"Join"}, {"RevokeExternalConnectivity", "Leave", "Join"}} {
		containerName := "web"
		r := namingRig(t, &containerName)
		r.must(removePorts, "8080 8081")
		r.startOn(net1, ep3, "10.1.0.3/24")
		r.startOn(net1, ep1, "10.1.0.2/24")
		r.mustAdd("8080:80")
		r.leaveNet1(ep1)

		for _, method := range calls {
			r.must(method, joinAlone(net1, ep3))
		}
		r.must("ProgramExternalConnectivity", program(net1, ep3))
		r.wantOpen()
	}
}

// TestSavedPortFailureDoesNotBlockStart injects a fault into each step that reopens the saved ports of a
// starting container.
func TestSavedPortFailureDoesNotBlockStart(t *testing.T) {
	for k := 1; ; k++ {
		containerName := "web"
		r := namingRig(t, &containerName)
		r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
		r.must("Join", joinBody(net1, ep1))
		r.kernel.moveIn(veth1)
		r.must("ProgramExternalConnectivity", program(net1, ep1))
		r.must("RevokeExternalConnectivity", ids(net1, ep1))
		hit, _, err := r.interruptCall(act{method: "ProgramExternalConnectivity", body: program(net1, ep1)}, k, false)
		r.faults.disarm()
		if hit == "" {
			return
		}
		if err != nil && (hit == "reserve port" || hit == "open ports") {
			t.Errorf("%s: an added port keeps the container from starting: %v", hit, err)
		}
		r.idle()
		r.must("ProgramExternalConnectivity", program(net1, ep1))
		r.wantOpen("8080>10.1.0.2:80", "8081>10.1.0.2:81")
	}
}

// TestSavedPortsOpenOnDefaultRouteNetwork has a container whose default route is on a network that has saved
// nothing.
func TestSavedPortsOpenOnDefaultRouteNetwork(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) {
		c.Names = func(_ context.Context, network string) ([]listing.Container, error) {
			return []listing.Container{{ID: "c1", Endpoint: map[string]string{net1: ep1, net2: ep2}[network], Names: []string{"web"}}}, nil
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.mustAdd("8080:80")
	r.leaveNet1(ep1)

	r.startOn(net2, ep2, "10.2.0.2/24")
	if due, _ := r.d.dueForNames(r.d.lookup(net2).poll.Due); len(due) > 0 {
		t.Error("the driver asks for names that it has no use for")
	}
	if time.Until(r.d.lookup(net2).poll.Due) < time.Hour {
		t.Error("each container that starts makes the driver search this network's endpoints again")
	}
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", strings.Replace(joinBody(net1, ep1), "0123456789ab", ep2, 1))
	r.kernel.moveIn(veth1)
	r.wantOpen()
	r.d.readNames(t.Context(), r.d.lookup(net1))
	r.wantOpen("8080>10.2.0.2:80")
	if due, _ := r.d.dueForNames(time.Now().Add(time.Minute)); len(due) != 1 || due[0].id != net2 {
		t.Error("the driver does not ask for the name under which the other network is to save the port")
	}
}
