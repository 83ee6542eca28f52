package rtnl

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

func TestMissingLinkTypeNamesItsModule(t *testing.T) {
	err := refusedChild(datapath.Child{Parent: "eth0", Kind: kindMacvlan}, unix.EOPNOTSUPP)
	for module, got := range map[string]string{"macvlan": err.Error(), "8021q": moduleAdvice("vlan")} {
		if !strings.HasSuffix(got, "run: modprobe "+module) {
			t.Errorf("%q does not say how to get %s", got, module)
		}
	}
}
