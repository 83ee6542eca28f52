package driver

import (
	"net/netip"
	"testing"
)

func bindToLoopback(c *testConfig) { c.HostBinding = netip.MustParseAddr("127.0.0.1") }

func (r *rig) wantHostBinding(id, want string) {
	r.t.Helper()
	got, _ := r.d.networks[id].rec.Options.HostBinding.MarshalText() // It cannot fail.
	if string(got) != want {
		r.t.Errorf("host_binding_ipv4 is %q, want %q", got, want)
	}
}

func TestHostBindingSettingAppliesOnlyToNetworksThatAcceptIt(t *testing.T) {
	for options, want := range map[string]string{
		`{}`:                     "127.0.0.1",
		`{"egress":"group:vpn"}`: "127.0.0.1",
		`{"com.docker.network.bridge.host_binding_ipv4":"0.0.0.0"}`: "0.0.0.0",
		`{"egress":"engine"}`:                    "",
		`{"egress":"none"}`:                      "",
		`{"com.docker.network.internal":"true"}`: "",
		`{"mode":"macvlan","parent":"eth0"}`:     "127.0.0.1",
	} {
		t.Run(options, func(t *testing.T) {
			r := newMemoryRig(t, bindToLoopback)
			r.must("CreateNetwork", createNetwork(net1, "10.2.0.0/24", options))
			r.wantHostBinding(net1, want)
		})
	}
}

func TestNetworkAndSuccessorKeepHostBindingWhenSettingChanges(t *testing.T) {
	loopback := netip.MustParseAddr("127.0.0.1")
	for name, c := range map[string]struct {
		first, later      netip.Addr
		stored, successor string
	}{
		"set later": {later: loopback, successor: "0.0.0.0"},
		"cleared":   {first: loopback, stored: "127.0.0.1", successor: "127.0.0.1"},
		"never set": {},
	} {
		t.Run(name, func(t *testing.T) {
			setting := c.first
			r := newMemoryRig(t, func(config *testConfig) { config.HostBinding = setting })
			create := createNetwork(net1, "10.1.0.0/24", "")
			r.must("CreateNetwork", create)
			setting = c.later
			r.restart()
			r.must("CreateNetwork", create) // A swarm repeats the call after a crash.
			r.wantHostBinding(net1, c.stored)
			r.replaceNet1(nil)
			r.wantHostBinding(net2, c.successor)
		})
	}
}
