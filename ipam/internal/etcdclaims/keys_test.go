package etcdclaims

import "testing"

func FuzzKey(f *testing.F) {
	for _, s := range []string{
		"space/blue/pools", "space/blue/addr/10.44.0.0/16/10.44.0.5", "space/blue/pool/fd44::/64",
		"space//pools", "space/blue/addr/10.44.0.0/16/fd00::1",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, key string) {
		k, a, ok := ParseKey(key)
		if ok && key != tableKey(k) && key != owedKey(k) && key != claimKey(k, a) {
			t.Errorf("%q was read as %v %v", key, k, a)
		}
	})
}
