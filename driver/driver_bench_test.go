package driver

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/store"
)

// BenchmarkCreateEndpoint measures what the driver and its store add to a container start, with a kernel that takes no
// time: writing the record and searching the tables. That time must not grow with the number of endpoints.
func BenchmarkCreateEndpoint(b *testing.B) {
	for _, existing := range []int{0, 1000} {
		b.Run(fmt.Sprintf("there=%d", existing), func(b *testing.B) {
			d := benchDriver(b, existing)
			d.kernel = instant{d.kernel}
			n, unlock := d.find(net1)
			defer unlock()
			for i := 0; b.Loop(); i++ {
				rec := benchEndpoint(50000 + i%5000)
				if err := d.createEndpointLocked(b.Context(), endpointRequest{n: n, rec: rec}); err != nil {
					b.Fatal(err)
				}
				b.StopTimer()
				if err := d.finishEndpointLocked(b.Context(), n, n.endpoints[rec.ID]); err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
			}
		})
	}
}

// instant is a kernel that takes no time.
type instant struct{ kernel }

func (instant) Ensure(context.Context, datapath.State) ([]string, error) { return nil, nil }
func (instant) Remove(context.Context, datapath.State) error             { return nil }

// BenchmarkReconcileIdle measures the periodic reconciliation of 1,000 endpoints without damage.
func BenchmarkReconcileIdle(b *testing.B) {
	d := benchDriver(b, 1000)
	for b.Loop() {
		if lines, err := d.Reconcile(b.Context()); err != nil || len(lines) > 0 {
			b.Fatal(lines, err)
		}
	}
}

// BenchmarkRecover measures a start with 1,000 recorded endpoints.
func BenchmarkRecover(b *testing.B) {
	d := benchDriver(b, 1000)
	for b.Loop() {
		if err := d.Recover(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

func benchEndpoint(i int) record.Endpoint {
	rec := record.Endpoint{Version: store.RecordVersion, ID: numbered(i + 1), Network: net1}
	p, _, err := request.Endpoint(record.Network{Subnets: []record.Subnet{subnet("10.0.0.0/8", "10.0.0.1/8")}}, mode.Traits{},
		plugin.CreateEndpointRequest{EndpointID: rec.ID, Interface: &wire.EndpointInterface{Address: fmt.Sprintf("10.1.%d.%d/8", i/250, 2+i%250)}})
	if err != nil {
		panic(err)
	}
	rec.Addrs, rec.MAC = p.Addrs, record.EndpointMACs(rec.ID, p.Addrs)[0]
	return rec
}

func benchDriver(b *testing.B, existing int) *Driver {
	b.Helper()
	s, err := store.Open(filepath.Join(b.TempDir(), "weft.db"), store.Options{NoSync: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = s.Close() })
	d, err := withFakes(Config{Networks: s, Endpoints: s, Kernel: newFakeKernel(&faults{}), Backends: map[string]mode.Backend{"bridge": mode.Bridge{}},
		Host: newFakeHost(newFakeKernel(&faults{}), 1500), Log: quiet()}).newDriver()
	if err != nil {
		b.Fatal(err)
	}
	rec, err := record.ParseNetworkOptions(nil, []string{"bridge"}, "bridge")
	if err != nil {
		b.Fatal(err)
	}
	rec.ID, rec.Subnets = net1, []record.Subnet{subnet("10.0.0.0/8", "10.0.0.1/8")}
	if err := d.createNetwork(b.Context(), rec, true); err != nil {
		b.Fatal(err)
	}
	n, unlock := d.find(net1)
	defer unlock()
	for i := range existing {
		if err := d.createEndpointLocked(b.Context(), endpointRequest{n: n, rec: benchEndpoint(i)}); err != nil {
			b.Fatal(err)
		}
	}
	return d
}
