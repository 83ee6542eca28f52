package ledgertest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"

	docker "github.com/docker/go-plugins-helpers/ipam"
	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/drivertest"
	"github.com/weftnet/weft/ipam"
)

// plugin makes the calls through the plugin's own IPAM. The IPAM's background tasks do not run; it releases a network
// before it requests another.
func (x suite) plugin() {
	t, ctx := x.t, x.t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s := Start(t, x.emulate(t))
	before := s.Dump()
	log, _ := test.NewNullLogger()
	dir, err := os.MkdirTemp("", "site") // the path of a socket has to be short
	must(dir, err)
	defer func() { _ = os.RemoveAll(dir) }()
	l, err := net.Listen("unix", dir+"/s")
	must(l, err)
	web := &httptest.Server{Listener: l, Config: &http.Server{Handler: server.Handler(s.Backend, "", log)}} //nolint:gosec // a test
	web.Start()
	defer web.Close()
	disk, err := store.Open(dir+"/db", store.Options{})
	must(disk, err)
	defer func() { _ = disk.Close() }()
	i, err := ipam.New(ipam.Config{
		Store: disk, State: dir, HostID: "a", HostName: "alpha", Log: log,
		Host:   func(context.Context) ([]netip.Prefix, error) { return nil, nil },
		Driver: drivertest.New(drivertest.NoNetworks()),
	})
	must(i, err)
	must(nil, i.Load(ctx))

	q := docker.RequestPoolRequest{AddressSpace: "weft-local", V6: x.ipv6, Options: map[string]string{"server": "unix:s"}}
	for key, value := range x.options {
		q.Options["server."+key] = value
	}
	pool, err := i.RequestPool(ctx, q)
	must(pool, err)
	a, err := i.RequestAddress(ctx, docker.RequestAddressRequest{PoolID: pool.PoolID})
	must(a, err)
	must(i.Bind(ctx, ipamapi.Request{Subnet: P(a.Address).Masked(), Address: P(a.Address).Addr(), Endpoint: "e", Name: "web", MAC: "02:00:00:00:00:01"}, false))
	s.Shows(P(a.Address).Addr().String(), "container web 02:00:00:00:00:01 on alpha")
	must(i.ReleasePool(ctx, docker.ReleasePoolRequest{PoolID: pool.PoolID}))

	// If the plugin mistook a missing permission for an outage, it would repeat the call forever, and get no other
	// network.
	for _, kind := range []string{"address", "/"} {
		s.Locked(func() { s.forbidden = kind })
		if _, err := i.RequestPool(ctx, q); err == nil || !strings.Contains(err.Error(), "refuses") {
			t.Errorf("without permission to create %q: got %v, want a refusal", kind, err)
		}
		s.Has(before)
	}
}
