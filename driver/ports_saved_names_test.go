package driver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/internal/listing"
)

// renamingRig returns a rig and the map from which its engine reads container names, by endpoint. ep1 runs as web, with
// port 8080.
func renamingRig(t *testing.T) (*rig, map[string]string) {
	t.Helper()
	names := map[string]string{ep1: "web", ep3: "db"}
	r := newRigWith(t, func(c *testConfig) {
		c.Names = func(context.Context, string) (list []listing.Container, _ error) {
			for _, ep := range []string{ep1, ep3} {
				list = append(list, listing.Container{ID: ep, Endpoint: ep, Names: []string{names[ep]}})
			}
			return list, nil
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.startOn(net1, ep3, "10.1.0.3/24")
	r.mustAdd("8080:80")
	return r, names
}

func portsOn(name, endpoint, port string) publish.Request {
	return publish.Request{Container: name, Ports: []string{port}, Endpoints: []publish.Place{{Network: net1, Endpoint: endpoint}}}
}

func (r *rig) wantSavedPorts(want string) {
	r.t.Helper()
	if got := fmt.Sprint(r.d.statusFromMemory().Networks[0].SavedPorts); got != want {
		r.t.Errorf("saved ports: %s, want %s", got, want)
	}
}

func TestPortIsSavedUnderOneContainerName(t *testing.T) {
	r, names := renamingRig(t)
	if _, err := r.d.AddPorts(t.Context(), portsOn("db", ep3, "8081:80")); err != nil {
		t.Fatal(err)
	}
	names[ep1], names[ep3] = "db", "web"
	r.restart()
	r.d.readNames(t.Context(), r.d.lookup(net1))
	r.wantSavedPorts("map[db:[8081:80/tcp] web:[8080:80/tcp]]")
	if _, err := r.d.AddPorts(t.Context(), portsOn("db", ep1, "8082:80")); err != nil {
		t.Fatal(err)
	}
	r.wantSavedPorts("map[db:[8081:80/tcp 8082:80/tcp] web:[8080:80/tcp]]")
	r.wantOpen("8080>10.1.0.2:80", "8081>10.1.0.3:80", "8082>10.1.0.2:80")
}

func TestUnpublishAfterRenameDeletesSavedPort(t *testing.T) {
	r, _ := renamingRig(t)
	r.mustAdd("8081:80")
	if a, err := r.d.RemovePorts(t.Context(), portsOn("old", ep1, "8080")); err != nil || a.Renamed != nil {
		t.Fatal(a, err)
	}
	r.wantSavedPorts("map[web:[8081:80/tcp]]")
	if a, err := r.d.RemovePorts(t.Context(), portsOn("web", ep3, "8081")); err != nil || !slices.Equal(a.Renamed, []string{"10.1.0.2"}) {
		t.Errorf("answer %+v, %v", a, err)
	}
	if _, err := r.d.RemovePorts(t.Context(), portsOn("web", ep3, "8081")); !strings.HasPrefix(fmt.Sprint(err), "web has no ports from `weft publish`") {
		t.Error(err)
	}
}

func TestPublishRefusesPortSavedForOtherContainer(t *testing.T) {
	r, _ := renamingRig(t)
	r.leaveNet1(ep1)
	_, err := r.d.AddPorts(t.Context(), portsOn("db", ep3, "127.0.0.1:8079-8080:79-80"))
	if !strings.Contains(fmt.Sprint(err), "weft unpublish web 8080:80/tcp") {
		t.Error(err)
	}
	r.wantOpen()
}

func TestSavedPortsWarnIfContainerNameIsUnknown(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) {
		c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return "" }
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.must(addPorts, "8080:80")
	r.leaveNet1(ep1)
	r.startOn(net1, ep1, "10.1.0.2/24")
	if r.warned("name is unknown") != 1 {
		t.Error("no warning")
	}
}

// renamedPortsRig is savedPortsRig, but the containers that start from now on are named "shop".
func renamedPortsRig(t *testing.T, options string) *rig {
	t.Helper()
	name := "web"
	r := savedPortsRig(t, options, func(c *testConfig) {
		c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return name }
	})
	name = "shop"
	return r
}

// renameWebToShop repeats the command after a restart of the plugin.
func (r *rig) renameWebToShop() {
	r.t.Helper()
	for range 2 {
		if err := r.d.RenamePorts(r.t.Context(), "web", "shop"); err != nil {
			r.t.Fatal(err)
		}
		r.restart()
	}
	if r.d.savedPorts.HasName("web") {
		r.t.Error("the earlier name still has grants")
	}
}

func TestRenamedPortsOfRunningContainerStayOpen(t *testing.T) {
	r := savedPortsRig(t, "", defaultConfig)
	r.startOn(net1, ep2, "10.1.0.3/24")
	r.renameWebToShop()
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
	r.wantSavedPorts("map[shop:[8080:80/tcp 8081:81/tcp]]")
	r.leaveNet1(ep2)
	r.startOn(net1, ep1, "10.1.0.2/24") // This container has the earlier name.
	r.wantOpen()
}

func TestRenamedPortsReturnOnlyWithTheirPolicy(t *testing.T) {
	for _, options := range []string{lanOnlyOptions, ""} {
		r := renamedPortsRig(t, lanOnlyOptions)
		r.deleteNetwork(net1)
		r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", options))
		r.renameWebToShop()
		r.startOn(net2, ep2, "10.1.0.3/24")
		if options == "" {
			r.wantBlocked("policy")
		} else {
			r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
		}
	}
}
