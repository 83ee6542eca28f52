//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestRateLimitsAreEnforced checks rate limits on real engines: set by network and by endpoint options, while the
// plugin is down, and after a container is reconnected with another rate.
func TestRateLimitsAreEnforced(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.oursNetwork(t, "slow", "-o", "rate_out=40mbit", "-o", "rate_in=60mbit", "-o", "dscp=cs1")
	e.run(t, "sink", "--network", "name=slow,driver-opt=rate_in=10gbit,driver-opt=rate_out=10gbit")
	e.run(t, "one", "--network", "slow")
	e.run(t, "two", "--network", "name=slow,driver-opt=rate_out=20mbit")
	e.sendsAt(t, "one", "sink", 40e6)
	e.sendsAt(t, "sink", "one", 60e6)
	e.killPlugin(t)
	e.sendsAt(t, "two", "sink", 20e6)
	e.must(t, "network", "disconnect", "slow", "two")
	e.must(t, "network", "connect", "--driver-opt", "rate_out=30mbit", "slow", "two")
	e.sendsAt(t, "two", "sink", 30e6)
	e.run(t, "three")
	for option, words := range map[string]string{
		"rate_out=20mbps": `"20mbps" could mean bits or bytes per second; write 20mbit`,
		"rate_in=1bit":    "choose 64kbit to 100gbit",
		"dscp=fast":       "write a name as ef",
		"burst=1gb":       "write bytes as 65536, 64kb or 1mb",
		"burst=64mb":      "choose at most",
		"priority=9":      "from 1 to 7",
	} {
		e.refuses(t, []string{words}, "network", "connect", "--driver-opt", option, "slow", "three")
	}
	e.refuses(t, []string{"option rate_in needs mode bridge"}, "network", "create", "-d", ours, "-o", "mode=macvlan", "-o", "rate_in=1mbit", "lan")
	e.removeAll(t)
	e.checkClean(t)
}

// sendsAt checks that the traffic from one container to another is limited to a rate in bits per second. It sends what
// the limit allows in half a second, and must never be ahead of the limit. A busy machine may leave it far behind, so
// the kernel's token buckets show that the limit is not too low.
func (e *engine) sendsAt(t *testing.T, from, to string, bits float64) {
	t.Helper()
	rate := bits / 8
	at := e.addresses(t, to, "slow")[0]
	e.dials(t, from, at, to)
	queue := datapath.Shaper{Link: e.hostEnd(t, from)}.Queue()
	if limit := min(e.bucketRate(t, queue), e.bucketRate(t, e.hostEnd(t, to))); limit != rate {
		t.Errorf("the token buckets from %s to %s allow %.0f bit/s, want %.0f", from, to, limit*8, bits)
	}
	begin := time.Now()
	first := e.received(t, to)
	sender := box{e: e, name: from}.start(t, "send", at+":80")
	defer sender.stop(t)
	extra := 2 * max(rate/100, 15000) // Allow for the first burst, and as much again for other traffic.
	waittest.For(t, fmt.Sprintf("%s sends to %s", from, to), func() error {
		got := e.received(t, to) - first
		took := time.Since(begin)
		if got > 1.05*rate*took.Seconds()+extra {
			t.Fatalf("%s sent %.0f bytes to %s in %v, above %.0f bit/s", from, got, to, took, bits)
		}
		if got < rate/2+extra {
			return fmt.Errorf("only %.0f bytes", got)
		}
		return nil
	})
}

// hostEnd returns the host's end of a container's veth pair on the network "slow".
func (e *engine) hostEnd(t *testing.T, container string) string {
	t.Helper()
	return record.HostEnd(e.must(t, "inspect", "-f", "{{.NetworkSettings.Networks.slow.EndpointID}}", container))
}

// bucketRate returns the bytes per second of a link's token bucket, or infinity if there is none.
func (e *engine) bucketRate(t *testing.T, link string) float64 {
	t.Helper()
	var qdiscs []struct {
		Kind, Dev string
		Options   struct{ Rate float64 }
	}
	if err := json.Unmarshal([]byte(e.net(t, "tc", "-j", "qdisc", "show")), &qdiscs); err != nil {
		t.Fatal(err)
	}
	for _, q := range qdiscs {
		if q.Kind == "tbf" && q.Dev == link {
			return q.Options.Rate
		}
	}
	return math.Inf(1)
}

// received returns how many bytes a container has received, including the headers of every segment. The kernel counts
// the headers only once for segments that it keeps coalesced.
func (e *engine) received(t *testing.T, container string) float64 {
	t.Helper()
	const header, full = 14 + 20 + 32, 1514
	pid := e.containerPID(t, container)
	out, err := output(e.inside("nsenter", "-t", pid, "-n", "cat", "/proc/net/dev"))
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(out, "eth0:")
	f := strings.Fields(line)
	if len(f) < 2 {
		t.Fatalf("no eth0 in %s", out)
	}
	n, _ := strconv.ParseFloat(f[0], 64)
	packets, _ := strconv.ParseFloat(f[1], 64)
	data := n - packets*header
	return data + data/(full-header)*header
}
