package doctor

import (
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

// factsWithNetworks returns the facts of an engine with the plugin weft:latest.
func factsWithNetworks(version string, networks ...engine.Network) Facts {
	return Facts{
		Plugins: []Plugin{{Socket: "/a/plugins/p1/propagated-mount/admin.sock"}},
		Drivers: map[string]string{"p1": "weft:latest"},
		Engine:  &engine.Engine{Version: version, Networks: networks},
	}
}

func TestFailedStartsAndLostNetworksHaveCommands(t *testing.T) {
	const (
		lanID   = "1a2b3c4d5e6f7a8b"
		noLease = "failed to set up container networking: IpamDriver.RequestAddress: no DHCP server answered"
		killed  = "failed to set up container networking: NetworkDriver.Join: request body is empty"
		connect = "docker network connect lan web"
		start   = "docker start web sidecar"
	)
	for name, c := range map[string]struct {
		createdOn, nowOn, failure string
		restarts                  bool
		want                      []string
	}{
		"stopped by the user":    {"lan", "lan", "", true, nil},
		"refused":                {"lan", "lan", noLease, true, []string{start}},
		"plugin disabled":        {"lan", "lan", "plugin weft:latest found but disabled", true, []string{start}},
		"no restart policy":      {"lan", "lan", noLease, false, nil},
		"another cause":          {"lan", "lan", "executable file not found", true, []string{"if it should run, fix the error, then: " + start}},
		"failed at Join":         {"lan", "", killed, true, []string{connect, connect + " && " + start}},
		"lost one of two":        {"lan", "bridge", killed, false, []string{connect}},
		"runs without a network": {"lan", "", "", false, []string{connect}},
		"network given by ID":    {lanID, "", "", false, []string{connect}},
		"moved by the user":      {"lan", "bridge", "", true, nil},
		"network of Docker's":    {"bridge", "", "", true, nil},
	} {
		f := factsWithNetworks("29.6.2", engine.Network{ID: lanID, Name: "lan", Driver: "weft:latest"}, engine.Network{Name: "bridge", Driver: "bridge"})
		web := engine.Container{ID: "c1", Name: "web", HostConfig: engine.HostConfig{NetworkMode: c.createdOn}}
		if c.nowOn != "" {
			web.Endpoints = []engine.Endpoint{{NetworkName: c.nowOn}}
		}
		f.Engine.Containers = []engine.Container{{ID: "c2", Name: "sidecar", HostConfig: engine.HostConfig{NetworkMode: "container:c1"}}, web}
		f.Stopped = map[string]engine.Container{
			"c1": failedContainer(c.failure, c.restarts),
			"c2": failedContainer("cannot join network namespace of a non running container", c.restarts && c.failure != ""),
		}
		var got []string
		for _, finding := range slices.Concat(checkDetachedContainers(f), checkFailedStarts(f)) {
			got = append(got, finding.Do)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func failedContainer(message string, restarts bool) (c engine.Container) {
	c.State.Error = message
	if restarts {
		c.HostConfig.RestartPolicy.Name = "unless-stopped"
	}
	return c
}

func TestRemedyOfStartErrorPrecedesTheStart(t *testing.T) {
	const refused = "IpamDriver.RequestAddress: refused"
	for message, want := range map[string]string{
		refused + "; run `weft address reserve CONTAINER 10.0.0.5 MAC`":             "run `weft address reserve web 10.0.0.5 MAC`; then: docker start web",
		refused + "; run `docker start` later; or `weft address release --removed`": "or `weft address release --removed`; then: docker start web",
		refused + "; choose another --mac-address":                                  ifWanted + "docker start web",
		"no such file; run `weft uninstall`":                                        ifWanted + "docker start web",
	} {
		f := factsWithContainers(listedContainer("web", "exited", "bridge"))
		f.Stopped = map[string]engine.Container{"web": failedContainer(message, true)}
		wantAdvice(t, checkFailedStarts(f), want)
	}
}

func TestTakenFixedAddressGetsMoreThanAnotherStart(t *testing.T) {
	const (
		reconnect = "to give up 10.0.0.5 for any free address: docker network disconnect lan web && docker network connect lan web && docker start web; or "
		rest      = "create it again with another --ip (Compose: ipv4_address), which deletes its files outside of volumes; " +
			"or, once 10.0.0.5 is free: docker start web"
	)
	for _, c := range []struct{ message, mac, want string }{
		{"address 10.0.0.5 of pool 10.0.0.0/24 is in use: next free is 10.0.0.6", "", reconnect + rest},
		{"address 10.0.0.5 is this host's own, on lan0; choose another", "02:00:00:00:00:01", rest},
		{
			"address 10.0.0.5: used on the LAN by a container on another host, 02:42:0a:00:00:05 (lan0); choose another address", "",
			"if that container is a copy of this one, leave this one down, or stop the copy and then: docker start web; " +
				"otherwise, give one of them another address",
		},
		{"address 10.0.0.50 of pool 10.0.0.0/24 is in use: next free is 10.0.0.6", "", "docker start web"},
	} {
		stopped := failedContainer("IpamDriver.RequestAddress: "+c.message, true)
		stopped.Endpoints = []engine.Endpoint{{NetworkName: "lan", FixedMAC: c.mac, IPAMConfig: engine.FixedAddresses{IPv4Address: "10.0.0.5"}}}
		f := factsWithContainers(listedContainer("web", "exited", "bridge"))
		f.Stopped = map[string]engine.Container{"web": stopped}
		wantAdvice(t, checkFailedStarts(f), c.want)
	}
}
