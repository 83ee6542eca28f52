package driver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

func TestSysctlThatDisablesIPv6MakesEndpointIPv4Only(t *testing.T) {
	for sysctls, disabled := range map[string]bool{
		"net.ipv6.conf.IFNAME.disable_ipv6=1":                                     true,
		"net.ipv4.conf.ifname.log_martians=1,net.ipv6.conf.ifname.disable_ipv6=1": true,
		"net.ipv6.conf.IFNAME.disable_ipv6=0":                                     false,
		"net.ipv6.conf.IFNAME.forwarding=1":                                       false,
	} {
		t.Run(sysctls, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createDual(""))
			options := fmt.Sprintf(`"Options":{"com.docker.network.endpoint.sysctls":%q,`, sysctls)
			r.must("CreateEndpoint", strings.Replace(createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"), `"Options":{`, options, 1))
			if got := r.must("Join", joinBody(net1, ep1)); strings.Contains(got, "fd00:1::1") == disabled {
				t.Errorf("Join returned %s, want an IPv6 gateway: %t", got, !disabled)
			}
			r.kernel.moveIn(record.HostEnd(ep1))
			r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
			if disabled {
				r.wantListening(publishedByWeft...)
				r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", "fd00:1::2/64"))
			}
			r.idle()
		})
	}
}
