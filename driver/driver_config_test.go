package driver

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// testConfig is a driver's configuration, and the answers of its IPAM.
type testConfig struct {
	Config
	*ipamAnswers
}

// withFakes completes a configuration that has the stores, the kernel, the host, the backends and the log.
func withFakes(c Config) testConfig {
	c.Links = func(context.Context) ([]datapath.LinkFacts, error) { return nil, nil }
	c.OnLinkPrefixes = func(context.Context) ([]netip.Prefix, error) { return nil, nil }
	c.RemoveSubInterface = func(context.Context, string, netip.Addr) error { return nil }
	c.HasAddress = func(netip.Addr) bool { return true }
	c.CheckNewOverlay = func() error { return nil }
	c.PublishSavedPolicies = func([]record.Network) {}
	c.RoutedGroups = noRoutedGroups{}
	c.Egress = noProxy{}
	c.Discovery = noProxy{}
	c.DNS = noNameServer{}
	return testConfig{Config: c, ipamAnswers: otherIPAM()}
}

// newDriver creates the driver. Unless the test has set PacedLAN, it probes and announces through Host.
func (c testConfig) newDriver() (*Driver, error) {
	if c.PacedLAN == nil {
		c.PacedLAN = unpacedLAN{c.Host}
	}
	d, err := New(c.Config)
	if err != nil {
		return nil, err
	}
	d.SetIPAM(fakeIPAM{c.ipamAnswers})
	return d, nil
}

// unpacedLAN probes each address in full, and announces at once.
type unpacedLAN struct{ host lan }

func (l unpacedLAN) ProbeOnLAN(ctx context.Context, p datapath.Probe) (datapath.MAC, bool, error) {
	return l.host.Probe(ctx, p.Link, p.Addr)
}

func (l unpacedLAN) AnnounceOnLAN(_ context.Context, x datapath.Announcement) (err error) {
	for _, a := range x.Addrs {
		err = join(err, l.host.Announce(x.Link, a.Addr(), x.MAC))
	}
	return err
}

func (unpacedLAN) StartingOnLAN(_ netip.Addr, s datapath.Start) bool {
	return s.Announce != datapath.AnnounceLater
}

func (unpacedLAN) CarrierChanges(string) int { return 0 }

// noRoutedGroups is a host outside a cluster.
type noRoutedGroups struct{}

func (noRoutedGroups) Clustered() bool                                 { return false }
func (noRoutedGroups) SharesGroups(record.Network) bool                { return false }
func (noRoutedGroups) PublishRouted(record.Network, []record.Endpoint) {}
func (noRoutedGroups) WithdrawRouted(record.Network)                   {}

func (noRoutedGroups) RoutedParties(record.Network) map[netip.Addr]policy.Party {
	return map[netip.Addr]policy.Party{}
}

func (noRoutedGroups) RoutedMembers(string) []matrix.Member { return nil }

// noProxy is an egress proxy or a discovery relay that opens no socket.
type noProxy struct{}

func (noProxy) CheckEngineDNS(string) error   { return nil }
func (noProxy) Open(record.Network, string)   {}
func (noProxy) Close(string)                  {}
func (noProxy) Disconnect(string, netip.Addr) {}

// noNameServer is a name server that opens no socket.
type noNameServer struct{}

func (noNameServer) CheckPort() error                     { return nil }
func (noNameServer) Open(record.Network, datapath.Bridge) {}
func (noNameServer) Close(string)                         {}

func TestRecoverRefusesDriverWithoutIPAM(t *testing.T) {
	k := newFakeKernel(&faults{})
	c := withFakes(Config{Networks: newMemoryStore(), Endpoints: newMemoryStore(), Kernel: k, Backends: allBackends(), Host: newFakeHost(k, 1500), Log: quiet()})
	d, err := New(c.Config)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Recover(t.Context()); err == nil || !strings.Contains(err.Error(), "IPAM") {
		t.Errorf("got %v, want an error about the IPAM", err)
	}
}
