package driver

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	wire "github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam"
)

// labelingServer is the reference address server, extended to return MAC addresses, and labels that contain the option
// groups.
type labelingServer struct {
	*planfile.File
	unreachable atomic.Bool
}

func (l *labelingServer) Take(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	a, err := l.File.Take(ctx, q)
	a.MAC = net.HardwareAddr(append([]byte{0xfa, 0x16}, a.Address.AsSlice()...)).String()
	return a, err
}

func (l *labelingServer) Bind(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	if l.unreachable.Load() {
		return ipamapi.Answer{}, os.ErrDeadlineExceeded
	}
	groups := q.Options["groups"]
	delete(q.Options, "groups")
	a, err := l.File.Bind(ctx, q)
	a.Labels = map[string]string{"iface-id": "port-" + groups}
	return a, err
}

// TestEndpointGetsMACAndLabelsFromAddressServer checks that an endpoint gets its MAC address and labels from the
// address server, even labels that come late, and that the server learns the container's name.
func TestEndpointGetsMACAndLabelsFromAddressServer(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	site := &labelingServer{File: &planfile.File{Path: filepath.Join(dir, "plan.json")}}
	check(os.WriteFile(site.Path, []byte(`{"ranges": ["10.1.0.0/16"]}`), 0o600))
	l, err := net.Listen("unix", filepath.Join(dir, "s"))
	check(err)
	web := &httptest.Server{Listener: l, Config: &http.Server{Handler: server.Handler(site, "", quiet())}}
	web.Start()
	t.Cleanup(web.Close)

	var addresses *ipam.IPAM
	r := newRigWith(t, func(c *testConfig) {
		c.Served = func(p netip.Prefix) bool { return addresses.Served(p) }
		c.Bind = func(ctx context.Context, q ipamapi.Request, chosenMAC bool) (map[string]string, error) {
			return addresses.Bind(ctx, q, chosenMAC)
		}
		c.Assigned = func(lan string, p netip.Prefix, a netip.Addr, id string, mac [6]byte) {
			addresses.Assigned(lan, p, a, id, mac)
		}
		c.MACOf = func(lan string, p netip.Prefix, a netip.Addr) ([6]byte, bool) { return addresses.MACOf(lan, p, a) }
		c.SetContainerName = func(ctx context.Context, lan string, p netip.Prefix, a netip.Addr, name string) error {
			return addresses.SetContainerName(ctx, lan, p, a, name)
		}
		c.Names = func(context.Context, string) ([]listing.Container, error) {
			return []listing.Container{{ID: "c1", Endpoint: ep1, Names: []string{"shop"}}}, nil
		}
	})
	networks := &struct{ *Driver }{r.d} // A restart replaces the driver.
	addresses, err = ipam.New(ipam.Config{
		Store: openStore(t, filepath.Join(dir, "weft.db")), Driver: networks, HostID: "a", State: dir, Log: quiet(),
		Host: func(context.Context) ([]netip.Prefix, error) { return nil, nil },
	})
	check(err)
	check(addresses.Load(t.Context()))
	pool, err := addresses.RequestPool(t.Context(), wire.RequestPoolRequest{AddressSpace: "weft-local", Options: map[string]string{"server": "unix:s"}})
	check(err)
	r.must("CreateNetwork", createNetwork(net1, pool.Pool, ""))
	with := func(body, option string) string {
		return strings.Replace(body, `"Options":{`, `"Options":{`+option+",", 1)
	}
	create := func(id, option string) string {
		a, err := addresses.RequestAddress(t.Context(), wire.RequestAddressRequest{PoolID: pool.PoolID})
		check(err)
		return with(createEndpoint(net1, id, a.Address, ""), option)
	}
	stored := func(id string) string {
		rec, err := r.eps.Get(t.Context(), record.EndpointKey(net1, id))
		check(err)
		return string(rec.Value)
	}

	got := r.must("CreateEndpoint", create(ep1, `"server.groups":"web"`))
	if !strings.Contains(got, "fa:16:0a:01:00:02") || !strings.Contains(stored(ep1), "port-web") {
		t.Errorf("answer %s, record %s", got, stored(ep1))
	}
	r.refused("CreateEndpoint", create(ep2, `"server.odd":"1"`), "address server unix:s refuses: option server.odd is not known")
	r.refused("CreateEndpoint", create(ep2, `"server.ea.Cost Center":"1"`), "option server.ea.Cost Center is not known")
	r.refused("CreateEndpoint", create(ep2, `"server.a ":"1"`), "letters, digits")
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.refused("CreateEndpoint", with(createEndpoint(net2, ep2, "10.2.0.2/24", ""), `"server.groups":"db"`), "has no address server")
	const restored = "c0ffee0000000000000000000000000000000000000000000000000000000003"
	var req plugin.CreateEndpointRequest
	body := create(restored, `"server.groups":"old"`)
	check(json.Unmarshal([]byte(body), &req))
	r.must("CreateEndpoint", body)
	r.must("Join", joinAlone(net1, restored))
	r.kernel.moveIn(record.HostEnd(restored))
	check(r.eps.Delete(t.Context(), record.EndpointKey(net1, restored)))
	r.restart()
	networks.Driver = r.d
	check(r.d.Adopt(t.Context(), req, "/var/run/docker/netns/3", true))
	if !strings.Contains(stored(restored), "port-old") {
		t.Error("restored:", stored(restored))
	}
	site.unreachable.Store(true)
	r.must("CreateEndpoint", create(ep2, `"server.groups":"db"`))
	if strings.Contains(stored(ep2), "Labels") {
		t.Error(stored(ep2))
	}
	site.unreachable.Store(false)

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- addresses.Loops()["updating address servers"](ctx) }()
	defer func() { cancel(); check(<-ended) }()
	defer r.watchNames()()
	r.must("Join", joinBody(net1, ep1))
	waittest.For(t, "the server has the name, and the record the labels", func() error {
		plan, err := planfile.Read(site.Path)
		check(err)
		x := *plan.Networks[0].Addresses[netip.MustParseAddr("10.1.0.2")]
		if x.Name == "shop" && x.Endpoint == ep1 && x.MAC == "fa:16:0a:01:00:02" && strings.Contains(stored(ep2), "port-db") {
			return nil
		}
		return fmt.Errorf("the plan has %+v, and the record %s", x, stored(ep2))
	})
}
