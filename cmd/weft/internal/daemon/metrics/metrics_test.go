package metrics

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// read scrapes m and parses the response with Prometheus' parser.
func read(t *testing.T, m *Metrics) map[string]*dto.MetricFamily {
	t.Helper()
	w := httptest.NewRecorder()
	m.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil))
	if w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	all, err := parser.TextToMetricFamilies(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// value returns the value of the series that has all the labels, written as name=value.
func value(t *testing.T, all map[string]*dto.MetricFamily, name string, labels ...string) float64 {
	t.Helper()
	for _, s := range all[name].GetMetric() {
		var have strings.Builder
		for _, l := range s.GetLabel() {
			fmt.Fprintf(&have, "\x00%s=%s\x00", l.GetName(), l.GetValue())
		}
		found := true
		for _, l := range labels {
			found = found && strings.Contains(have.String(), "\x00"+l+"\x00")
		}
		if found {
			return s.GetCounter().GetValue() + s.GetGauge().GetValue()
		}
	}
	t.Errorf("no %s%q", name, labels)
	return -1
}

func noRefusals() map[string]uint64 { return nil }

func example() hoststatus.Host {
	h := hoststatus.Empty()
	h.Phase = hoststatus.Serving
	h.Networks = []status.Network{
		{ID: "aaaaaaaaaaaaaaaa", Mode: "bridge", Link: "wfb1", Endpoints: 1},
		{ID: "bbbbbbbbbbbbbbbb", Mode: "overlay", Link: "wfb2"},
		{ID: "cccccccccccccccc", Mode: "macvlan", Link: "eth0"},
	}
	web := netip.MustParsePrefix("10.0.0.2/24")
	h.Endpoints = []status.Endpoint{
		{ID: "eeeeeeeeeeeeeeee", Network: "aaaaaaaaaaaaaaaa", Link: "wfe1", State: "up", Addrs: []netip.Prefix{web}},
		{ID: "ffffffffffffffff", Network: "cccccccccccccccc", Link: "wfl1", State: "lost"},
	}
	h.Pools = []poolstatus.Pool{
		{Pool: "10.0.0.0/24", Space: "weft-local", Size: "254", Used: 4, Names: []poolstatus.Name{{Name: "a\"}\\\n\xff 1", Address: web.Addr(), Held: true}}},
		{Pool: "10.1.0.0/24", Space: "blue", Size: "254", Used: 4, UsedByAll: 54, DHCP: &leases.Status{Leases: []leases.LeaseStatus{
			{Expires: time.Now().Add(time.Hour)}, {Expires: time.Now().Add(time.Hour), LastError: "silence"},
			{Expires: time.Now().Add(-time.Hour)}, {Expires: time.Now().Add(time.Hour)},
		}}},
	}
	h.DHCP = leases.Counts{Extended: 5, Silent: 3, Refused: 2} // most of these counts come from deleted pools
	h.Cluster.Peers = []cluster.Peer{
		{ID: "1", Name: "one", Tunnel: &cluster.Tunnel{Sent: 9, Received: 8, Answered: 7}},
		{ID: "2", Name: "two", Unreachable: time.Now()},
		{ID: "3", Name: "one", Indirect: time.Now()},
	}
	return h
}

// Each value of the status has its metric, traffic is counted from the containers' side, and an untrusted name cannot
// add a line or a label.
func TestMetricsReflectStatusAndTraffic(t *testing.T) {
	traffic := func(n uint64) datapath.Traffic {
		return datapath.Traffic{In: datapath.Count{Bytes: n, Packets: n + 1, Drops: n + 2}, Out: datapath.Count{Bytes: n + 3, Packets: n + 4, Drops: n + 5}}
	}
	m := New(Config{
		Watch: hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) { return example(), nil }, func(each func(string, datapath.Traffic)) error {
			for i, link := range []string{"lo", "wfe1", "wfb1", "wfb2", "wfx2", "eth0"} {
				each(link, traffic(uint64(100*i)))
			}
			return nil
		}),
		Restarts: func() map[string]int { return map[string]int{"repair": 3} },
		RefusedConnections: func() map[string]uint64 {
			return map[string]uint64{"aaaaaaaaaaaaaaaa": 7, "bbbbbbbbbbbbbbbb": 0, "removed": 1}
		},
		Docker: func(context.Context) listing.Inventory {
			return listing.Inventory{Networks: map[string]string{"aaaaaaaaaaaaaaaa": "shop"}}
		},
	})
	m.Call("NetworkDriver.Join", time.Second, nil)
	all := read(t, m)
	for _, c := range []struct {
		name   string
		labels []string
		want   float64
	}{
		{"weft_serving", nil, 1},
		{"weft_findings", []string{"code=endpoint-lost", "cuts=true"}, 1},
		{"weft_endpoint_transmit_bytes_total", []string{"network=aaaaaaaaaaaa", "endpoint=eeeeeeeeeeee", "container=a\"}\\\n? 1"}, 100},
		{"weft_endpoint_receive_drops_total", []string{"endpoint=eeeeeeeeeeee"}, 105},
		{"weft_network_transmit_packets_total", []string{"network=aaaaaaaaaaaa"}, 201},
		{"weft_network_receive_bytes_total", []string{"network=bbbbbbbbbbbb"}, 400}, // an overlay network is counted at its tunnel
		{"weft_network_transmit_bytes_total", []string{"network=cccccccccccc"}, 503},
		{"weft_network_info", []string{"network=aaaaaaaaaaaa", "name=shop"}, 1},
		{"weft_network_info", []string{"network=cccccccccccc", "name=macvlan on eth0"}, 1},
		{"weft_policy_refused_total", []string{"network=aaaaaaaaaaaa"}, 7},
		{"weft_policy_refused_total", []string{"network=bbbbbbbbbbbb"}, 0},
		{"weft_endpoints", []string{"state=lost"}, 1},
		{"weft_pool_addresses_free", []string{"pool=10.0.0.0/24"}, 250},
		{"weft_pool_addresses_free", []string{"pool=10.1.0.0/24"}, 200},
		{"weft_leases", []string{"state=valid"}, 2},
		{"weft_leases", []string{"state=trouble"}, 1},
		{"weft_leases", []string{"state=expired"}, 1},
		{"weft_lease_extensions_total", []string{"result=ok"}, 5},
		{"weft_lease_extensions_total", []string{"result=unanswered"}, 3},
		{"weft_lease_extensions_total", []string{"result=refused"}, 2},
		{"weft_peers", []string{"state=reachable"}, 1},
		{"weft_peers", []string{"state=indirect"}, 1},
		{"weft_tunnel_heartbeats_total", []string{"peer=one", "kind=answered"}, 7},
		{"weft_task_restarts_total", []string{"task=repair"}, 3},
		{"weft_series_left_out", nil, 0},
	} {
		if got := value(t, all, c.name, c.labels...); got != c.want {
			t.Errorf("%s%q is %v, want %v", c.name, c.labels, got, c.want)
		}
	}
	if n := len(all["weft_endpoint_receive_bytes_total"].GetMetric()); n != 1 {
		t.Errorf("%d endpoints have traffic, but one link is in its container", n)
	}
	if n := len(all["weft_policy_refused_total"].GetMetric()); n != 2 {
		t.Errorf("%d networks count refusals, but two of them record", n)
	}
	if n := all["weft_call_duration_seconds"].GetMetric()[0].GetHistogram().GetSampleCount(); n != 1 {
		t.Errorf("%d calls", n)
	}
}

// Scrapes within one second share a snapshot. The metrics text is rendered once for the first scrape, and once for all
// the others.
func TestScrapesOfOneSnapshotShareTheirText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		made := 0
		host := func(context.Context) (hoststatus.Host, error) { return example(), nil }
		m := New(Config{
			Watch:              hoststatus.NewWatch(host, func(func(string, datapath.Traffic)) error { return nil }),
			Restarts:           func() map[string]int { made++; return map[string]int{"repair": 3} },
			RefusedConnections: noRefusals,
		})
		for range 20 {
			if got := value(t, read(t, m), "weft_task_restarts_total", "task=repair"); got != 3 {
				t.Errorf("%v restarts", got)
			}
		}
		if made != 2 {
			t.Errorf("the text was made %d times, want 2", made)
		}
	})
}

func TestEndpointAndCallSeriesAreLimited(t *testing.T) {
	m := New(Config{
		Watch: hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) {
			h := hoststatus.Empty()
			for i := range maxSeries + 10 {
				h.Endpoints = append(h.Endpoints, status.Endpoint{ID: fmt.Sprint(i), Link: fmt.Sprint(i)})
			}
			return h, nil
		}, func(each func(string, datapath.Traffic)) error {
			for i := range maxSeries + 10 {
				each(fmt.Sprint(i), datapath.Traffic{})
			}
			return nil
		}),
		Restarts:           func() map[string]int { return nil },
		RefusedConnections: noRefusals,
	})
	for i := range 10 * maxCallNames {
		m.Call(fmt.Sprint("call", i), time.Second, errors.ErrUnsupported)
	}
	all := read(t, m)
	if n := len(all["weft_endpoint_receive_bytes_total"].GetMetric()); n != maxSeries {
		t.Errorf("%d series of endpoints", n)
	}
	if got := value(t, all, "weft_series_left_out"); got != 60 {
		t.Errorf("%v series are left out, want 10 of 6 metrics", got)
	}
	if n := len(all["weft_call_duration_seconds"].GetMetric()); n != maxCallNames+1 {
		t.Errorf("%d calls", n)
	}
}
