package enginedefaults

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func pool(base string, size int) engine.Pool {
	return engine.Pool{Base: netip.MustParsePrefix(base), Size: size}
}

func TestPoolsOfDockerBecomeValidSetting(t *testing.T) {
	for want, pools := range map[string][]engine.Pool{
		" []":                                  nil,
		"172.24.0.0/13:20,172.16.0.0/13:20 []": {pool("172.17.0.0/12", 20)},
		"10.128.0.0/9:24,10.0.0.0/9:24,172.20.0.0/16:16 []": {
			pool("172.20.0.0/16", 16), pool("10.0.0.0/16", 26), pool("10.0.0.0/8", 24), pool("10.9.0.0/16", 24),
		},
		"fd00:1:0:8000::/49:64 []":   {pool("fd00:1::/48", 64)},
		" [10.1.0.0/24 fd00:1::/64]": {pool("10.1.0.0/24", 31), pool("fd00:1::/64", 64)},
	} {
		setting, unusable := Pools(pools)
		if got := fmt.Sprint(setting, " ", unusable); got != want {
			t.Errorf("%v: got %s, want %s", pools, got, want)
		}
		if got := Exceeds(setting, pools); got != (len(unusable) > 0) {
			t.Errorf("%v: Exceeds is %t for the setting that follows them", pools, got)
		}
	}
}
