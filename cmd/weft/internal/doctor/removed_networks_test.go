package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestContainerOfRemovedNetworkIsReconnectedOnlyIfThatWorks(t *testing.T) {
	const (
		reconnect = "docker network disconnect lan web && docker network connect --ip 10.0.0.5 lan web"
		recreate  = "create the container again, which deletes its files outside of volumes"
	)
	removedID := strings.Repeat("a", 64)
	for name, c := range map[string]struct {
		change func(*Facts, *engine.Container)
		want   []string
	}{
		"not started since": {func(*Facts, *engine.Container) {}, []string{reconnect}},
		"start failed":      {func(_ *Facts, c *engine.Container) { c.State.Error = "not found" }, []string{reconnect + " && docker start web"}},
		"repeated alias": {func(_ *Facts, c *engine.Container) { c.Endpoints[0].Aliases = []string{"app", "app"} },
			[]string{strings.Replace(reconnect, "10.0.0.5", "10.0.0.5 --alias app", 1)}},
		"given up":          {func(_ *Facts, c *engine.Container) { c.HostConfig.RestartPolicy.Name = "no" }, nil},
		"named by ID":       {func(_ *Facts, c *engine.Container) { c.HostConfig.NetworkMode = removedID }, []string{recreate}},
		"fixed MAC":         {func(_ *Facts, c *engine.Container) { c.Endpoints[0].FixedMAC = "02:00:00:00:00:05" }, []string{recreate}},
		"another subnet":    {func(f *Facts, _ *engine.Container) { f.Engine.Networks[0].IPAM.Config[0].Subnet = "10.1.0.0/24" }, []string{recreate}},
		"no successor":      {func(f *Facts, _ *engine.Container) { f.Engine.Networks = nil }, []string{"create network lan again; after that, " + reconnect}},
		"a swarm's network": {func(_ *Facts, c *engine.Container) { c.Endpoints[0].Network = strings.Repeat("z", 25) }, nil},
		"unfinished move": {func(f *Facts, _ *engine.Container) {
			f.unfinishedMoves = []move.Unfinished{{Networks: []string{"lan"}}}
		}, nil},
	} {
		lan := engine.Network{ID: strings.Repeat("b", 64), Name: "lan", Driver: "weft:latest"}
		lan.IPAM.Config = []engine.Subnet{{Subnet: "10.0.0.0/24"}}
		f := factsWithNetworks("29.6.2", lan)
		web := failedContainer("", true)
		web.ID, web.Name, web.HostConfig.NetworkMode = "c1", "web", "lan"
		web.Endpoints = []engine.Endpoint{{Network: removedID, NetworkName: "lan", IPAMConfig: engine.FixedAddresses{IPv4Address: "10.0.0.5"}}}
		c.change(&f, &web)
		f.Engine.Containers = []engine.Container{web}
		f.Stopped = map[string]engine.Container{web.ID: web}
		var got []string
		for _, finding := range slices.Concat(checkRemovedNetworks(f), checkFailedStarts(f)) {
			got = append(got, finding.Do)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestContainerOfMissingNetworkIsKnownByItsSavedAddress(t *testing.T) {
	web := engine.Container{Name: "web", Endpoints: []engine.Endpoint{{Network: strings.Repeat("a", 64), NetworkName: "lan"}}}
	f := Facts{Engine: &engine.Engine{Containers: []engine.Container{web}}, Plugins: make([]Plugin, 1)}
	if f.dependsOnWeft(web) {
		t.Error("the network may have been Docker's own")
	}
	f.Plugins[0].SavedBindings = []poolstatus.SavedBinding{{Name: "web"}}
	if !f.dependsOnWeft(web) {
		t.Error("doctor does not look at the container")
	}
}
