package daemon

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
)

// PolicyRequest requests the policies of all networks. If Network is set, that network's policy is replaced first.
type PolicyRequest struct {
	Network string `json:",omitempty"`
	Policy  string `json:",omitempty"`
	driver.NetworkDescription
	// Check is the ID of a network. The request fails if that could not get Policy, and changes nothing.
	Check string `json:",omitempty"`
	// WithHostAddrs adds this host's addresses to the networks.
	WithHostAddrs bool `json:",omitempty"`
}

// policies handles `weft policy`.
func (p *components) policies(ctx context.Context, req PolicyRequest) (any, error) {
	if req.Network != "" || req.Check != "" {
		if err := p.setPolicy(ctx, req); err != nil {
			return nil, err
		}
	}
	var hostAddrs []netip.Addr
	if req.WithHostAddrs {
		var err error
		if hostAddrs, err = p.driver.HostAddresses(ctx); err != nil {
			return nil, err
		}
	}
	list := p.driver.Policies()
	for i, n := range list {
		list[i].HostAddrs = hostAddrs
		if n.VNI != 0 {
			list[i].Members = append(n.Members, p.cluster.Members(n.VNI)...)
			list[i].OtherPolicies = p.cluster.OtherPolicies(n)
		} else {
			list[i].Members = append(n.Members, p.cluster.RoutedMembers(n.ID)...)
		}
	}
	return list, nil
}

func (p *components) setPolicy(ctx context.Context, req PolicyRequest) error {
	rules, err := policy.Parse(req.Policy)
	if err != nil {
		return err
	}
	if req.Check != "" {
		return p.driver.CheckPolicy(ctx, req.Check, rules)
	}
	return p.driver.SetPolicy(ctx, req.Network, rules, req.NetworkDescription)
}

// StoredPolicyAction is what a [StoredPolicyRequest] does.
type StoredPolicyAction string

// These are the values of StoredPolicyAction; see the methods of [driver.StoredPolicies].
const (
	ListPolicies         StoredPolicyAction = ""
	PutPolicy            StoredPolicyAction = "put"             // takes Name and Policy
	PutProvisionalPolicy StoredPolicyAction = "put-provisional" // takes Name and Policy
	ForgetPolicy         StoredPolicyAction = "forget"          // takes Name
	KeepPolicy           StoredPolicyAction = "keep"            // takes Network and its description
	ReleasePolicy        StoredPolicyAction = "release"         // takes Network and Policy
)

// StoredPolicyRequest requests the stored policies of this host, after an action.
type StoredPolicyRequest struct {
	Action  StoredPolicyAction `json:",omitempty"`
	Network string             `json:",omitempty"`
	Policy  string             `json:",omitempty"`
	driver.NetworkDescription
}

// storedPolicies handles the parts of `weft policy` that concern stored policies.
func (p *components) storedPolicies(ctx context.Context, req StoredPolicyRequest) (_ any, err error) {
	var rules policy.Policy
	if req.Policy != "" {
		if rules, err = policy.Parse(req.Policy); err != nil {
			return nil, err
		}
	}
	stored := p.driver.StoredPolicies()
	switch req.Action {
	case ListPolicies:
	case PutPolicy, PutProvisionalPolicy:
		err = stored.Put(ctx, req.Name, rules, req.Action == PutProvisionalPolicy)
	case ForgetPolicy:
		err = stored.Forget(ctx, req.Name)
	case KeepPolicy:
		err = stored.Keep(ctx, req.Network, req.NetworkDescription)
	case ReleasePolicy:
		err = stored.Release(ctx, req.Network, rules)
	default:
		err = fmt.Errorf("unknown action %q; use the weft command of this plugin's version", req.Action)
	}
	return stored.List(), err
}

// connections handles `weft connections`.
func (p *components) connections(ctx context.Context, req ConnectionsRequest) (any, error) {
	if req.Network != "" {
		if err := p.driver.Recorder().Record(ctx, req.Network, req.RecordFor); err != nil {
			return nil, err
		}
	}
	return p.driver.Recorder().Connections(ctx)
}

// ProbeRequest says that a command begins to probe a path, or has ended.
type ProbeRequest struct {
	connections.Probe
	Ended bool `json:",omitempty"`
}

// probe handles `weft explain` and `weft ping`.
func (p *components) probe(ctx context.Context, req ProbeRequest) (any, error) {
	if req.Ended {
		p.driver.Recorder().EndProbe(ctx, req.Probe)
	} else {
		p.driver.Recorder().BeginProbe(ctx, req.Probe)
	}
	return struct{}{}, nil
}
