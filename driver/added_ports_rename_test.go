package driver

import (
	"net/netip"
	"testing"
)

// renamedPortsRig is keptPortsRig, but the containers that start from now on are named "shop".
func renamedPortsRig(t *testing.T, options string) *rig {
	t.Helper()
	name := "web"
	r := keptPortsRig(t, options, func(c *Config) {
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
	if r.d.keptPorts.HasName("web") {
		r.t.Error("the earlier name still has grants")
	}
}

func TestRenamedPortsOfRunningContainerStayOpen(t *testing.T) {
	r := keptPortsRig(t, "", defaultConfig)
	r.startOn(net1, ep2, "10.1.0.3/24")
	r.renameWebToShop()
	r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
	r.wantRemembered("map[shop:[8080:80/tcp 8081:81/tcp]]")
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
			r.wantWithheld("policy")
		} else {
			r.wantOpen("8080>10.1.0.3:80", "8081>10.1.0.3:81")
		}
	}
}
