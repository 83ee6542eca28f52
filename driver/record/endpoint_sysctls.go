package record

import (
	"strconv"
	"strings"
)

// optionSysctls lists the sysctls that the engine sets on an endpoint's interface, separated by commas.
const optionSysctls = "com.docker.network.endpoint.sysctls"

// disablesIPv6 reports whether a value of optionSysctls removes the interface's IPv6 address. The engine sets the
// address first, so a later sysctl that enables IPv6 does not bring it back.
func disablesIPv6(sysctls string) bool {
	for sysctl := range strings.SplitSeq(sysctls, ",") {
		name, value, _ := strings.Cut(sysctl, "=")
		if !strings.EqualFold(name, "net.ipv6.conf.IFNAME.disable_ipv6") {
			continue
		}
		if n, err := strconv.Atoi(strings.TrimSpace(value)); err == nil && n != 0 {
			return true
		}
	}
	return false
}
