package doctor

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestRenamedContainerIsFoundByAddressPortsOrExitTime(t *testing.T) {
	address := netip.MustParseAddr("10.1.0.2")
	exit := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	released := func(name string, after time.Duration) poolstatus.Name {
		return poolstatus.Name{Name: name, Address: address, Released: exit.Add(after)}
	}
	var network engine.Network
	err := json.Unmarshal([]byte(`{"Name":"apps","IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.1.0.0/24"}]}}`), &network)
	if err != nil {
		t.Fatal(err)
	}
	const rename = "weft address rename old new"
	for name, c := range map[string]struct {
		names              []poolstatus.Name
		publishedFor, want string
	}{
		"running":                  {names: []poolstatus.Name{{Name: "old", Address: address, Held: true}}, want: rename},
		"ports only":               {publishedFor: "old", want: rename},
		"stopped":                  {names: []poolstatus.Name{released("old", time.Second), released("job", time.Hour)}, want: rename},
		"stopped with another":     {names: []poolstatus.Name{released("old", time.Second), released("job", time.Second)}},
		"not renamed":              {names: []poolstatus.Name{released("old", time.Second), released("new", time.Second)}},
		"a successor has the name": {names: []poolstatus.Name{{Name: "successor", Address: address, Held: true}}},
	} {
		p := Plugin{Socket: "/var/lib/docker/plugins/id/propagated-mount/admin.sock",
			Pools:     []poolstatus.Pool{{Pool: "10.1.0.0/24", Names: c.names}},
			Endpoints: []status.Endpoint{{ID: "e1", PublishedFor: c.publishedFor}}}
		renamed := engine.Container{ID: "c1", Name: "new", Endpoints: []engine.Endpoint{{ID: "e1", NetworkName: "apps", IPv4: address}}}
		f := Facts{
			Plugins: []Plugin{p}, Drivers: map[string]string{"id": "weft:latest"},
			Engine:  &engine.Engine{Version: "29.0.0", Networks: []engine.Network{network}, Containers: []engine.Container{renamed, {Name: "successor"}}},
			Stopped: map[string]engine.Container{"c1": {State: engine.ContainerState{FinishedAt: exit}}},
		}
		got := ""
		for _, finding := range checkRenamedContainers(f) {
			got += finding.Do
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
