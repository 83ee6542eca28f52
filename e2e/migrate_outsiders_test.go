//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func TestMigrateReconnectsOutsidersAsTheyWere(t *testing.T) {
	t.Parallel()
	runAdviceCases(t, []adviceCase{{"declared", moveWithOutsiders}})
}

func moveWithOutsiders(u advisee) {
	u.write(u.t, "compose.yaml", advisedProject+`networks:
  default: {enable_ipv6: true, ipam: {config: [{subnet: 10.91.0.0/24}, {subnet: "fd00:91::/64"}]}}
`)
	u.types("compose up -d && docker network create first")
	u.e.Run(u.t, "guest", "--network", "shop_default", "--ip", "10.91.0.50", "--ip6", "fd00:91::50",
		"--link-local-ip", "169.254.7.7", "--network-alias", "visitor", "--link", "nas:files")
	flags := []string{"--network", "shop_default", "--ip", "10.91.0.51", "--mac-address", "02:00:00:00:00:51"}
	if harness.Suite.Version.Major >= 28 { // The API hides the fixed MAC address of a stopped container's second network.
		flags = []string{"--network", "first", "--network",
			"name=shop_default,ip=10.91.0.51,mac-address=02:00:00:00:00:51,gw-priority=2,driver-opt=com.docker.network.endpoint.ifname=shop0"}
	}
	u.e.Run(u.t, "nas", flags...)
	inspect := func(container, fields string) string {
		return u.e.Must(u.t, "inspect", "-f", "{{with .NetworkSettings.Networks.shop_default}}"+fields+"{{end}}", container)
	}
	settings := func() string {
		return inspect("guest", "{{.IPAddress}} {{.GlobalIPv6Address}} {{json .IPAMConfig}} {{.Aliases}} {{.Links}}") +
			inspect("nas", "{{.IPAddress}} {{.MacAddress}} {{.DriverOpts}}")
	}
	if major := harness.Suite.Version.Major; major >= 25 && major < 29 {
		u.reads(u.isRefused("weft migrate"), "nas has a fixed MAC address")
		return
	}
	before := settings()
	u.types(u.advice(u.isRefused("weft migrate"), "guest needs permission to send from 169.254.7.7, .* first type:"))
	u.types("docker stop nas")

	u.reads(u.types("weft migrate"), "Containers that stay stopped: nas")
	u.types("docker start nas")
	if got := settings(); got != before {
		u.t.Errorf("settings %s, want %s", got, before)
	}
}

func moveKeepsSubnetOfOutsider(u advisee) {
	if harness.Suite.Version.Major < 29 {
		return // Earlier versions refuse --ip on a network without --subnet.
	}
	u.types("compose up -d")
	subnet := u.e.Must(u.t, "network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "shop_default")
	address, _, _ := strings.Cut(strings.Replace(subnet, ".0/", ".50/", 1), "/")
	u.e.Run(u.t, "guest", "--network", "shop_default", "--ip", address)
	for _, command := range []string{"weft migrate", "weft migrate --undo"} {
		u.types(command)
		u.types("weft explain app " + address + ":80")
	}
}
