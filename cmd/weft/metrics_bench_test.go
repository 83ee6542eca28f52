package main

import (
	"fmt"
	"io"
	"math"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// BenchmarkScrape measures a scrape of a plugin with 1,000 endpoints, which may make 2 MB of garbage.
func BenchmarkScrape(b *testing.B) {
	ns := netnstest.Enter(b)
	ns.Exec("ip", "link", "set", "lo", "up")
	p := servetest.StartHere(b, "--metrics", ":9793", "--log-level", "error")
	p.Must(b, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{},"IPv4Data":[{"Pool":"10.99.0.0/16","Gateway":"10.99.0.1/16"}]}`)
	pool := fmt.Sprint(p.Must(b, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.99.0.0/16"}`)["PoolID"])
	for i := range 1000 {
		request := fmt.Sprintf(`{"PoolID":%q,"Options":{"com.docker.network.endpoint.name":"shop-web-%d"}}`, pool, i)
		addr := p.Must(b, "IpamDriver.RequestAddress", request)["Address"]
		p.Must(b, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q},"Options":{}}`,
			netID, fmt.Sprintf("%012x", i)+strings.Repeat("e", 52), addr))
	}
	var last float64
	// Take the best value of each measure, because the plugin and the machine also do other work.
	garbage, took := math.Inf(1), time.Hour
	for b.Loop() {
		for range 5 { // The loop must end within a minute, after which the plugin removes endpoints that were never joined.
			time.Sleep(1100 * time.Millisecond) // After this pause, the plugin takes a new status snapshot.
			begin := time.Now()
			text := scrape(b)
			took = min(took, time.Since(begin))
			if n := strings.Count(text, `container="shop-web-`); n != 6000 {
				b.Fatalf("%d series of endpoints", n)
			}
			m := regexp.MustCompile(`(?m)^go_memstats_alloc_bytes_total (\S+)$`).FindStringSubmatch(text)
			sum, err := strconv.ParseFloat(m[1], 64)
			if err != nil {
				b.Fatal(err)
			}
			if last > 0 {
				garbage = min(garbage, sum-last)
			}
			last = sum
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(garbage/1e6, "MB-garbage/op")
	b.ReportMetric(float64(took.Microseconds())/1e3, "ms-best/op")
	if garbage > 2e6 {
		b.Errorf("a scrape makes %.0f bytes of garbage", garbage)
	}
}

// scrape reads the metrics on the calling thread, which is in the plugin's network namespace.
func scrape(b *testing.B) string {
	b.Helper()
	conn, err := net.Dial("tcp", "127.0.0.1:9793")
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n"); err != nil {
		b.Fatal(err)
	}
	text, err := io.ReadAll(conn)
	if err != nil || !strings.HasPrefix(string(text), "HTTP/1.0 200 ") {
		b.Fatalf("%.200s, %v", text, err)
	}
	return string(text)
}
