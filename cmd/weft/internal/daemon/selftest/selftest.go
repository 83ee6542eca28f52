package selftest

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/docker/go-plugins-helpers/network"
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// maxLifetime is the time after which a test endpoint is removed if `weft test` has not removed it.
const maxLifetime = 2 * time.Minute

// Request creates a test endpoint (Network), lists its ping targets (Network and Endpoint), or removes it (End).
type Request struct {
	Network  string // the network's ID
	Endpoint string // the ID of an existing test endpoint
	End      bool
}

// Trial is a temporary test endpoint.
type Trial struct {
	Network, Endpoint string
	Addrs             []netip.Prefix
	Link              string // the interface to move into a namespace
}

func newID() string {
	id := make([]byte, 32-len(record.TrialSuffix)/2)
	_, _ = rand.Read(id) // crypto/rand.Read is documented never to fail
	return hex.EncodeToString(id) + record.TrialSuffix
}

// Gateway is the name of a [Contact] that is no container.
const Gateway = "gateway"

// Contact is an address that a test endpoint should ping.
type Contact struct {
	Name string // [Gateway], or the name of the host that has the container
	Addr netip.Addr
	Host string // the ID of that host, if it is another one
}

// Trials manages the test endpoints of a plugin.
type Trials struct {
	// Call makes a plugin API call as the engine would.
	Call    func(ctx context.Context, path string, req, resp any) error
	Host    func(context.Context) (hoststatus.Host, error)
	Reports func() []cluster.Report // what the hosts of the cluster advertise
	Log     logrus.FieldLogger
}

// Answer handles a [Request]. It returns a [Trial], a list of [Contact], or an empty struct.
func (ts *Trials) Answer(ctx context.Context, body []byte) (any, error) {
	var req Request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	if req.End {
		return struct{}{}, ts.end(ctx, req.Endpoint)
	}
	h, err := ts.Host(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(h.Networks, func(n status.Network) bool { return n.ID == req.Network })
	if i < 0 {
		return nil, fmt.Errorf("network %s: not known to this plugin; see `weft status networks`", req.Network)
	}
	if req.Endpoint != "" {
		return contacts(h.Networks[i], req.Endpoint, h, ts.Reports()), nil
	}
	if h.Networks[i].VNI != 0 && swarm.IsNetwork(req.Network) {
		// An address that is free on this host may belong to a swarm service, or to a task on another host.
		return nil, errors.New("only the swarm's leader assigns addresses of this network; use `weft ping` between containers")
	}
	t := &Trial{Network: req.Network, Endpoint: newID()}
	ts.expireLater(ctx, t.Endpoint)
	return t, ts.begin(ctx, t, h.Networks[i], poolsFor(h, h.Networks[i].ID))
}

// begin makes the calls that the engine makes to start a container. If the endpoint cannot be created, begin releases
// the addresses.
func (ts *Trials) begin(ctx context.Context, t *Trial, n status.Network, pools []poolstatus.Pool) (err error) {
	created := false
	defer func() {
		for _, a := range t.Addrs {
			if !created {
				err = errors.Join(err, ts.release(context.WithoutCancel(ctx), a, pools))
			}
		}
	}()
	face := &network.EndpointInterface{}
	for _, s := range n.Subnets {
		pool, err := poolOf(s.Pool, pools)
		if err != nil {
			return err
		}
		var got ipam.RequestAddressResponse
		if err := ts.Call(ctx, plugin.PathRequestAddress, ipam.RequestAddressRequest{PoolID: pool}, &got); err != nil {
			return err
		}
		addr, err := netip.ParsePrefix(got.Address)
		if err != nil {
			return err
		}
		t.Addrs = append(t.Addrs, addr)
		if addr.Addr().Is4() {
			face.Address = got.Address
		} else {
			face.AddressIPv6 = got.Address
		}
	}
	create := network.CreateEndpointRequest{NetworkID: t.Network, EndpointID: t.Endpoint, Interface: face}
	if err := ts.Call(ctx, plugin.PathCreateEndpoint, create, &struct{}{}); err != nil {
		return err
	}
	created = true
	var join network.JoinResponse
	joinReq := network.JoinRequest{NetworkID: t.Network, EndpointID: t.Endpoint, SandboxKey: "/weft-test/" + t.Endpoint}
	if err := ts.Call(ctx, plugin.PathJoin, joinReq, &join); err != nil {
		return errors.Join(err, ts.end(context.WithoutCancel(ctx), t.Endpoint))
	}
	t.Link = join.InterfaceName.SrcName
	return nil
}

// poolOf returns the ID of a subnet's pool. It fails if two address spaces have the subnet, because an address from the
// wrong space could belong to another container.
func poolOf(subnet netip.Prefix, pools []poolstatus.Pool) (id string, err error) {
	for _, p := range pools {
		switch {
		case p.Pool != subnet.String():
		case id != "":
			return "", fmt.Errorf("subnet %s: in two spaces, so its pool is not certain; use `weft ping` between containers", subnet)
		default:
			id = p.ID
		}
	}
	if id == "" {
		return "", fmt.Errorf("subnet %s: its addresses are Docker's; only networks with --ipam-driver weft:latest can be tried", subnet)
	}
	return id, nil
}

// end makes the engine's calls for a stopped container. It needs only the endpoint's record, so it may be repeated,
// and works after a restart.
func (ts *Trials) end(ctx context.Context, endpoint string) error {
	h, err := ts.Host(ctx)
	if err != nil {
		return err
	}
	if h.Phase != hoststatus.Serving {
		return fmt.Errorf("the plugin has just restarted; it removes the throw-away endpoint within %v", maxLifetime)
	}
	i := slices.IndexFunc(h.Endpoints, func(e status.Endpoint) bool { return e.ID == endpoint && record.IsTrial(e.ID) })
	if i < 0 {
		return nil
	}
	e := h.Endpoints[i]
	end := network.LeaveRequest{NetworkID: e.Network, EndpointID: e.ID}
	if err := errors.Join(ts.Call(ctx, plugin.PathLeave, end, &struct{}{}), ts.Call(ctx, plugin.PathDeleteEndpoint, end, &struct{}{})); err != nil {
		return err
	}
	var errs []error
	for _, a := range e.Addrs {
		errs = append(errs, ts.release(ctx, a, poolsFor(h, e.Network)))
	}
	return errors.Join(errs...)
}

func (ts *Trials) release(ctx context.Context, a netip.Prefix, pools []poolstatus.Pool) error {
	pool, err := poolOf(a.Masked(), pools)
	if err != nil {
		return err
	}
	return ts.Call(ctx, plugin.PathReleaseAddress, ipam.ReleaseAddressRequest{PoolID: pool, Address: a.Addr().String()}, &struct{}{})
}

// Recover schedules the removal of test endpoints that an earlier process left behind.
func (ts *Trials) Recover(ctx context.Context) {
	h, err := ts.Host(ctx)
	if err != nil {
		ts.Log.WithError(err).Warn("look for throw-away endpoints")
		return
	}
	for _, e := range h.Endpoints {
		if record.IsTrial(e.ID) {
			ts.expireLater(ctx, e.ID)
		}
	}
}

// expireLater removes an endpoint after maxLifetime, and retries if that fails.
func (ts *Trials) expireLater(ctx context.Context, endpoint string) {
	ctx = context.WithoutCancel(ctx)
	time.AfterFunc(maxLifetime, func() {
		if err := ts.end(ctx, endpoint); err != nil {
			ts.Log.WithError(err).Warn("a throw-away endpoint is left; weft tries again")
			ts.expireLater(ctx, endpoint)
		}
	})
}

// contacts returns the addresses that a test endpoint should reach: the gateways, one container of this host, and one
// container of each other host.
func contacts(n status.Network, self string, h hoststatus.Host, reports []cluster.Report) []Contact {
	list := []Contact{}
	for _, s := range n.Subnets {
		if a, err := netip.ParseAddr(s.Gateway); err == nil && n.Egress != "engine" {
			list = append(list, Contact{Name: Gateway, Addr: a})
		}
	}
	apart := n.Options["enable_icc"] == "false" || n.Options["macvlan_mode"] == "private"
	for _, e := range h.Endpoints {
		if e.Network == n.ID && e.State == "up" && e.ID != self && !apart {
			for _, a := range e.Addrs {
				list = append(list, Contact{Name: "this host", Addr: a.Addr()})
			}
			break
		}
	}
	for _, r := range reports {
		adv := r.Advertisement
		other := slices.ContainsFunc(h.Cluster.Peers, func(p cluster.Peer) bool { return p.ID == adv.Host })
		if n.VNI == 0 || adv.VNI != n.VNI || adv.Gone || !other {
			continue
		}
		if len(adv.Endpoints) == 0 {
			list = append(list, Contact{Name: cmp.Or(adv.Name, adv.Host)})
			continue
		}
		for _, a := range adv.Endpoints[0].Addrs {
			list = append(list, Contact{Name: cmp.Or(adv.Name, adv.Host), Addr: a, Host: adv.Host})
		}
	}
	return list
}

// poolsFor returns the pools of a network's tenant.
func poolsFor(h hoststatus.Host, networkID string) []poolstatus.Pool {
	tenant := ""
	for _, n := range h.Networks {
		if n.ID == networkID {
			tenant = n.Tenant()
		}
	}
	return slices.DeleteFunc(slices.Clone(h.Pools), func(p poolstatus.Pool) bool { return p.Tenant() != tenant })
}
