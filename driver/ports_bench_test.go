package driver

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	realkernel "github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// BenchmarkPublish measures how long 64 containers that start at once wait until each has published a port, compared
// with one container alone. It also measures the open files and the memory that each published port costs.
func BenchmarkPublish(b *testing.B) {
	const callers, each = 64, 100
	for _, existing := range []int{10, 5000} {
		b.Run(fmt.Sprintf("there=%d", existing), func(b *testing.B) {
			p := newPublisher(b)
			files, memory := p.cost()
			for i := range max(existing/each, 1) {
				if err := p.publish(p.container(callers+i), 20000+2*each*i, min(existing, each)); err != nil {
					b.Fatal(err)
				}
			}
			filesThen, memoryThen := p.cost()
			ids := make([]string, callers)
			for i := range ids {
				ids[i] = p.container(i)
			}
			alone := p.waits(ids[:1], b.N)
			b.ResetTimer()
			together := p.waits(ids, max(b.N/callers, 1))
			b.StopTimer()
			one := float64(alone[len(alone)/2])
			b.ReportMetric(one/1000, "µs-alone")
			b.ReportMetric(float64(together[len(together)/2])/one, "p50/alone")
			b.ReportMetric(float64(together[len(together)*99/100])/one, "p99/alone")
			b.ReportMetric(float64(filesThen-files)/float64(existing), "files/port")
			b.ReportMetric(float64(memoryThen-memory)/float64(existing), "B/port")
		})
	}
}

// BenchmarkPublishAgain measures a repeated ProgramExternalConnectivity for a container with many ports. The time per
// port must not grow with the number of ports.
func BenchmarkPublishAgain(b *testing.B) {
	for _, ports := range []int{200, 2000} {
		b.Run(fmt.Sprintf("ports=%d", ports), func(b *testing.B) {
			p := newPublisher(b)
			id := p.container(0)
			if err := p.publish(id, 1000, ports); err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				if err := p.publish(id, 1000, ports); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*ports), "ns/port")
		})
	}
}

// publisher is a driver on a real kernel, for containers that publish ports.
type publisher struct {
	*testing.B
	ns *netnstest.NS
	d  *Driver
}

func newPublisher(b *testing.B) *publisher {
	b.Helper()
	ns := netnstest.Enter(b)
	k, err := realkernel.New(realkernel.Config{Log: quiet()})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(k.Close)
	s, err := store.Open(filepath.Join(b.TempDir(), "run.db"), store.Options{NoSync: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = s.Close() })
	d, err := withFakes(Config{Networks: s, Endpoints: s, Kernel: k, Backends: allBackends(), Host: k, Log: quiet()}).newDriver()
	if err != nil {
		b.Fatal(err)
	}
	_, err = d.handleCreateNetwork(b.Context(), wire.CreateNetworkRequest{
		NetworkID: net1, IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/16", Gateway: "10.1.0.1/16"}},
	})
	if err != nil {
		b.Fatal(err)
	}
	return &publisher{b, ns, d}
}

// container creates container i.
func (p *publisher) container(i int) (id string) {
	p.Helper()
	id = numbered(i + 1)
	_, err := p.d.handleCreateEndpoint(p.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: id,
		Interface: &wire.EndpointInterface{Address: fmt.Sprintf("10.1.1.%d/16", 1+i)}})
	if err == nil {
		_, err = p.d.handleJoin(p.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: id, SandboxKey: "/var/run/docker/netns/" + id[:12]})
	}
	if err != nil {
		p.Fatal(err)
	}
	return id
}

// publish publishes n TCP ports of a container. They do not form a range.
func (p *publisher) publish(id string, first, n int) error {
	list := make([]any, n)
	for i := range list {
		list[i] = map[string]any{"Proto": 6, "Port": 1 + i, "HostIP": "", "HostPort": first + 2*i, "HostPortEnd": first + 2*i}
	}
	_, err := p.d.handleProgram(p.Context(), plugin.ProgramExternalRequest{
		NetworkID: net1, EndpointID: id, Options: map[string]any{plugin.OptionPortMap: list},
	})
	return err
}

// waits publishes and releases a port of each container n times, all containers at once. It returns the sorted
// durations of the publish calls.
func (p *publisher) waits(ids []string, n int) []time.Duration {
	took := make([]time.Duration, n*len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			p.ns.Do(func() {
				for round := range n {
					start := time.Now()
					err := p.publish(id, 1000+i, 1)
					took[i*n+round] = time.Since(start)
					if err == nil {
						_, err = p.d.handleRevoke(p.Context(), wire.RevokeExternalConnectivityRequest{NetworkID: net1, EndpointID: id})
					}
					if err != nil {
						p.Error(err)
						return
					}
				}
			})
		})
	}
	wg.Wait()
	slices.Sort(took)
	return took
}

// cost returns the open files and the memory of this process.
func (p *publisher) cost() (files int, memory int64) {
	p.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		p.Fatal(err)
	}
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return len(list), int64(m.HeapAlloc + m.StackInuse)
}
