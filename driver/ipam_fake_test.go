package driver

import (
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/ipamapi"
)

// ipamAnswers has a function for each method of IPAM, which a test may replace. All tenants get the same answers.
type ipamAnswers struct {
	LocalSpace         string
	TenantOfNewNetwork func(context.Context, string, netip.Prefix) (string, error)
	CheckNewNetwork    func(string, string, netip.Prefix) error
	Chosen             func(netip.Prefix, netip.Addr) (bool, bool, bool)
	Source             func(netip.Prefix) (netip.Prefix, string)
	KeepTime           func(string, netip.Prefix) (time.Duration, bool)
	SolePool           func(string, netip.Prefix) string
	PoolOfAddress      func(string, netip.Prefix, netip.Addr) string
	MACOf              func(string, netip.Prefix, netip.Addr) ([6]byte, bool)
	RequestedBy        func(string, netip.Prefix, netip.Addr) string
	NameOf             func(string, netip.Prefix, netip.Addr) string
	Assigned           func(string, netip.Prefix, netip.Addr, string, [6]byte)
	Ownership          func(string, netip.Prefix, netip.Addr) (string, bool)
	SetDHCPClient      func(context.Context, string, netip.Prefix, netip.Addr, [6]byte, map[string]string) error
	LeasePending       func(string, netip.Prefix, netip.Addr) bool
	SetContainerName   func(context.Context, string, netip.Prefix, netip.Addr, string) error
	DHCPSettings       func(string, netip.Prefix, netip.Addr) (allocation.DHCPSettings, bool)
	LeaseState         func(string, netip.Prefix, netip.Addr) allocation.LeaseState
	Served             func(netip.Prefix) bool
	ServerGateway      func(netip.Prefix) netip.Addr
	Bind               func(context.Context, ipamapi.Request, bool) (map[string]string, error)
	ReleaseStalePool   func(context.Context, string, []netip.Addr) ([]string, bool)
	EndingReservations func(string) []string
	RestoreReservation func(context.Context, string, string)
}

// otherIPAM returns the answers for networks of another IPAM driver, about whose addresses nothing is known.
func otherIPAM() *ipamAnswers {
	return &ipamAnswers{
		TenantOfNewNetwork: func(context.Context, string, netip.Prefix) (string, error) { return "", nil },
		CheckNewNetwork:    func(string, string, netip.Prefix) error { return nil },
		Chosen:             func(netip.Prefix, netip.Addr) (bool, bool, bool) { return false, false, false },
		Source:             func(netip.Prefix) (netip.Prefix, string) { return netip.Prefix{}, "/" },
		KeepTime:           func(string, netip.Prefix) (time.Duration, bool) { return 0, false },
		SolePool:           func(string, netip.Prefix) string { return "" },
		PoolOfAddress:      func(string, netip.Prefix, netip.Addr) string { return "" },
		MACOf:              func(string, netip.Prefix, netip.Addr) ([6]byte, bool) { return [6]byte{}, false },
		RequestedBy:        func(string, netip.Prefix, netip.Addr) string { return "" },
		NameOf:             func(string, netip.Prefix, netip.Addr) string { return "" },
		Assigned:           func(string, netip.Prefix, netip.Addr, string, [6]byte) {},
		Ownership:          func(string, netip.Prefix, netip.Addr) (string, bool) { return "", false },
		SetDHCPClient:      func(context.Context, string, netip.Prefix, netip.Addr, [6]byte, map[string]string) error { return nil },
		LeasePending:       func(string, netip.Prefix, netip.Addr) bool { return false },
		SetContainerName:   func(context.Context, string, netip.Prefix, netip.Addr, string) error { return nil },
		DHCPSettings: func(string, netip.Prefix, netip.Addr) (allocation.DHCPSettings, bool) {
			return allocation.DHCPSettings{}, false
		},
		LeaseState:         func(string, netip.Prefix, netip.Addr) allocation.LeaseState { return allocation.LeaseState{} },
		Served:             func(netip.Prefix) bool { return false },
		ServerGateway:      func(netip.Prefix) netip.Addr { return netip.Addr{} },
		Bind:               func(context.Context, ipamapi.Request, bool) (map[string]string, error) { return nil, nil },
		ReleaseStalePool:   func(context.Context, string, []netip.Addr) ([]string, bool) { return nil, false },
		EndingReservations: func(string) []string { return nil },
		RestoreReservation: func(context.Context, string, string) {},
	}
}

// fakeIPAM implements IPAM with the functions of a test.
type fakeIPAM struct{ answers *ipamAnswers }

func (f fakeIPAM) LocalSpace() string { return f.answers.LocalSpace }

func (f fakeIPAM) TenantOfNewNetwork(ctx context.Context, space string, subnet netip.Prefix) (string, error) {
	return f.answers.TenantOfNewNetwork(ctx, space, subnet)
}

func (f fakeIPAM) CheckNewNetwork(space string, lan string, subnet netip.Prefix) error {
	return f.answers.CheckNewNetwork(space, lan, subnet)
}

func (f fakeIPAM) Chosen(_ string, subnet netip.Prefix, gateway netip.Addr) (bool, bool, bool) {
	return f.answers.Chosen(subnet, gateway)
}

func (f fakeIPAM) Source(_ string, subnet netip.Prefix) (netip.Prefix, string) {
	return f.answers.Source(subnet)
}

func (f fakeIPAM) KeepTime(scope string, subnet netip.Prefix) (time.Duration, bool) {
	return f.answers.KeepTime(scope, subnet)
}

func (f fakeIPAM) SolePool(scope string, subnet netip.Prefix) string {
	return f.answers.SolePool(scope, subnet)
}

func (f fakeIPAM) PoolOfAddress(scope string, subnet netip.Prefix, a netip.Addr) string {
	return f.answers.PoolOfAddress(scope, subnet, a)
}

func (f fakeIPAM) MACOf(scope string, subnet netip.Prefix, a netip.Addr) ([6]byte, bool) {
	return f.answers.MACOf(scope, subnet, a)
}

func (f fakeIPAM) RequestedBy(scope string, subnet netip.Prefix, a netip.Addr) string {
	return f.answers.RequestedBy(scope, subnet, a)
}

func (f fakeIPAM) NameOf(scope string, subnet netip.Prefix, a netip.Addr) string {
	return f.answers.NameOf(scope, subnet, a)
}

func (f fakeIPAM) Assigned(scope string, subnet netip.Prefix, a netip.Addr, endpointID string, mac [6]byte) {
	f.answers.Assigned(scope, subnet, a, endpointID, mac)
}

func (f fakeIPAM) Ownership(scope string, subnet netip.Prefix, a netip.Addr) (string, bool) {
	return f.answers.Ownership(scope, subnet, a)
}

func (f fakeIPAM) SetDHCPClient(ctx context.Context, scope string, subnet netip.Prefix, a netip.Addr, mac [6]byte, options map[string]string) error {
	return f.answers.SetDHCPClient(ctx, scope, subnet, a, mac, options)
}

func (f fakeIPAM) LeasePending(scope string, subnet netip.Prefix, a netip.Addr) bool {
	return f.answers.LeasePending(scope, subnet, a)
}

func (f fakeIPAM) SetContainerName(ctx context.Context, scope string, subnet netip.Prefix, a netip.Addr, name string) error {
	return f.answers.SetContainerName(ctx, scope, subnet, a, name)
}

func (f fakeIPAM) DHCPSettings(scope string, subnet netip.Prefix, a netip.Addr) (allocation.DHCPSettings, bool) {
	return f.answers.DHCPSettings(scope, subnet, a)
}

func (f fakeIPAM) LeaseState(scope string, subnet netip.Prefix, a netip.Addr) allocation.LeaseState {
	return f.answers.LeaseState(scope, subnet, a)
}

func (f fakeIPAM) Served(subnet netip.Prefix) bool {
	return f.answers.Served(subnet)
}

func (f fakeIPAM) ServerGateway(subnet netip.Prefix) netip.Addr {
	return f.answers.ServerGateway(subnet)
}

func (f fakeIPAM) Bind(ctx context.Context, q ipamapi.Request, chosenMAC bool) (map[string]string, error) {
	return f.answers.Bind(ctx, q, chosenMAC)
}

func (f fakeIPAM) ReleaseStalePool(ctx context.Context, poolID string, auxiliary []netip.Addr) ([]string, bool) {
	return f.answers.ReleaseStalePool(ctx, poolID, auxiliary)
}

func (f fakeIPAM) EndingReservations(poolID string) []string {
	return f.answers.EndingReservations(poolID)
}

func (f fakeIPAM) RestoreReservation(ctx context.Context, poolID string, reservation string) {
	f.answers.RestoreReservation(ctx, poolID, reservation)
}
