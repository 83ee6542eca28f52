package policy

import "testing"

func TestPolicyLetsNothingLeaveOnlyIfEveryDestinationIsClosed(t *testing.T) {
	for text, want := range map[string]bool{
		"egress_policy=none": true,
		"policy=closed; egress_policy=none; allow any -> web; allow web -> db": true,
		"deny * -> any":                              true,
		"deny * -> lan,internet":                     true,
		"egress_policy=internet; deny * -> internet": true,
		"allow web -> lan; deny any -> lan":          true,

		"policy=open":                                false,
		"policy=closed":                              false,
		"egress_policy=internet":                     false,
		"egress_policy=lan":                          false,
		"deny db -> any":                             false,
		"deny * -> any tcp":                          false,
		"deny * -> internet,10.0.0.0/8,host":         false,
		"egress_policy=none; allow * -> host udp 53": false,
		"allow web -> 192.168.1.7 tcp 443":           false,
		"allow web -> internet; deny * -> lan":       false,
	} {
		p, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.LetsNothingLeave(); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}
