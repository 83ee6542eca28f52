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
	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestRateLimitsAreEnforced checks rate limits on real engines: set by network and by endpoint options, while the
// plugin is down, and after a container is reconnected with another rate.
func TestRateLimitsAreEnforced(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "bulk traffic; in make test-all, see TestRateLimitsApplyPerContainer")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "slow", "-o", "rate_out=40mbit", "-o", "rate_in=60mbit", "-o", "dscp=cs1")
	e.Run(t, "sink", "--network", "name=slow,driver-opt=rate_in=10gbit,driver-opt=rate_out=10gbit")
	e.Run(t, "one", "--network", "slow")
	e.Run(t, "two", "--network", "name=slow,driver-opt=rate_out=20mbit")
	sendsAt(t, e, "one", "sink", 40e6)
	sendsAt(t, e, "sink", "one", 60e6)
	e.KillPlugin(t)
	sendsAt(t, e, "two", "sink", 20e6)
	e.Must(t, "network", "disconnect", "slow", "two")
	e.Must(t, "network", "connect", "--driver-opt", "rate_out=30mbit", "slow", "two")
	sendsAt(t, e, "two", "sink", 30e6)
	e.Run(t, "three")
	for option, words := range map[string]string{
		"rate_out=20mbps": `"20mbps" could mean bits or bytes per second; write 20mbit`,
		"rate_in=1bit":    "choose 64kbit to 100gbit",
		"dscp=fast":       "write a name as ef",
		"burst=1gb":       "write bytes as 65536, 64kb or 1mb",
		"burst=64mb":      "choose at most",
		"priority=9":      "from 1 to 7",
	} {
		e.Refuses(t, []string{words}, "network", "connect", "--driver-opt", option, "slow", "three")
	}
	e.Refuses(t, []string{"option rate_in needs mode bridge"}, "network", "create", "-d", harness.Driver, "-o", "mode=macvlan", "-o", "rate_in=1mbit", "lan")
	e.RemoveAll(t)
	e.CheckClean(t)
}

// sendsAt checks that the traffic from one container to another is limited to a rate in bits per second. It sends what
// the limit allows in half a second, and must never be ahead of the limit. A busy machine may leave it far behind, so
// the kernel's token buckets show that the limit is not too low.
func sendsAt(t *testing.T, e *harness.Engine, from, to string, bits float64) {
	t.Helper()
	rate := bits / 8
	at := e.Addresses(t, to, "slow")[0]
	e.Dials(t, from, at, to)
	queue := datapath.Shaper{Link: hostEnd(t, e, from)}.Queue()
	if limit := min(bucketRate(t, e, queue), bucketRate(t, e, hostEnd(t, e, to))); limit != rate {
		t.Errorf("the token buckets from %s to %s allow %.0f bit/s, want %.0f", from, to, limit*8, bits)
	}
	begin := time.Now()
	first := received(t, e, to)
	sender := harness.Container{Engine: e, Name: from}.Start(t, "send", at+":80")
	defer sender.Stop(t)
	extra := 2 * max(rate/100, 15000) // Allow for the first burst, and as much again for other traffic.
	waittest.For(t, fmt.Sprintf("%s sends to %s", from, to), func() error {
		got := received(t, e, to) - first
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
func hostEnd(t *testing.T, e *harness.Engine, container string) string {
	t.Helper()
	return record.HostEnd(e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.slow.EndpointID}}", container))
}

// bucketRate returns the bytes per second of a link's token bucket, or infinity if there is none.
func bucketRate(t *testing.T, e *harness.Engine, link string) float64 {
	t.Helper()
	var qdiscs []struct {
		Kind, Dev string
		Options   struct{ Rate float64 }
	}
	if err := json.Unmarshal([]byte(e.Net(t, "tc", "-j", "qdisc", "show")), &qdiscs); err != nil {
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
func received(t *testing.T, e *harness.Engine, container string) float64 {
	t.Helper()
	const header, full = 14 + 20 + 32, 1514
	pid := e.ContainerPID(t, container)
	out, err := harness.Output(e.Inside("nsenter", "-t", pid, "-n", "cat", "/proc/net/dev"))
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
