package project

import (
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestNetworksNamedLikeBooleansKeepTheirNames(t *testing.T) {
	for _, key := range []string{"n", "y", "on", "off", "lan"} {
		text := "x-weft: &weft {driver: weft:latest, driver_opts: {policy: closed}}\n" +
			"services: {web: {ports: !reset []}}\n" +
			"networks:\n  " + key + ": {<<: *weft, ipam: {options: {dhcp: eth0}}}\n"
		enterProject(t, texts{"compose.yaml": text})
		project, _ := FindProject(engine.ComposeProject{Name: "shop", Dir: ".", Files: []string{"compose.yaml"}})
		if !slices.Equal(project.IPAMOptions[key], []string{"dhcp"}) {
			t.Errorf("%s: the IPAM options are %v", key, project.IPAMOptions)
		}
		if drivers := driversIn(text); drivers[key].Driver != "weft:latest" {
			t.Errorf("%s: the drivers are %v", key, drivers)
		}
		if !hasWeftOptions(text, key) {
			t.Errorf("%s: weft's options are missed", key)
		}
	}
}
