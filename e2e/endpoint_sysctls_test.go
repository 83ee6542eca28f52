//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func TestEndpointWithIPv6DisabledIsIPv4Only(t *testing.T) {
	t.Parallel()
	withoutIPv6 := []string{"--network", "name=dual,driver-opt=com.docker.network.endpoint.sysctls=net.ipv6.conf.IFNAME.disable_ipv6=1"}
	switch major := harness.Suite.Version.Major; {
	case major < 27:
		t.Skip("needs Docker 27: earlier ones have no sysctls for an endpoint")
	case major == 28: // It fails to advertise the removed address, with its own bridge too.
		withoutIPv6 = []string{"--network", "dual", "--sysctl", "net.ipv6.conf.all.disable_ipv6=1"}
	}
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	// Docker's IPAM gives the released IPv6 address to the next container.
	e.Must(t, "network", "create", "-d", harness.Driver, "--ipv6", "--subnet", "10.201.0.0/24", "--subnet", "fd00:201::/64", "dual")
	e.Run(t, "web", append(withoutIPv6, "-p", "8080:80")...)
	e.Run(t, "next", "--network", "dual")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "web")
	e.Sees(t, e.LAN.Client, "["+harness.Host6+"]:8080", "web")
	e.RemoveAll(t)
}
