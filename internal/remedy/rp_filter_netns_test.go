package remedy

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestLoosenFilterWorksForNameWithDot(t *testing.T) {
	ns := netnstest.New(t)
	ns.Exec("ip", "link", "add", "eth0.10", "type", "veth", "peer", "name", "eth1")
	ns.Exec("sh", "-ec", LoosenFilter("eth0.10", "eth1"))
	got := ns.Exec("cat", "/proc/sys/net/ipv4/conf/eth0.10/rp_filter", "/proc/sys/net/ipv4/conf/eth1/rp_filter")
	if strings.Join(strings.Fields(got), " ") != "2 2" {
		t.Errorf("rp_filter is %q", got)
	}
}
