//go:build e2e

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/waittest"
)

// TestRates checks rate limits on real engines: set by network and by endpoint options, while the plugin is down, and
// after a container is reconnected with another rate.
func TestRates(t *testing.T) {
	t.Parallel()
	everydayOn(t, 28)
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
		"rate_out=20mbps": `"20mbps" is not a rate; write bits per second as 500kbit`,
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

// sendsAt waits until a container sends to another at a rate in bits per second, to within 5 %, for half a second.
func (e *engine) sendsAt(t *testing.T, from, to string, rate float64) {
	t.Helper()
	at := e.addresses(t, to, "slow")[0]
	e.dials(t, from, at, to)
	sender := box{e: e, name: from}.start(t, "send", at+":80")
	defer sender.stop(t)
	waittest.For(t, fmt.Sprintf("%s sends to %s at %.0f Mbit/s", from, to, rate/1e6), func() error {
		before, since := e.received(t, to), time.Now()
		time.Sleep(500 * time.Millisecond)
		share := (e.received(t, to) - before) * 8 / time.Since(since).Seconds() / rate
		if share < 0.95 || share > 1.05 {
			return fmt.Errorf("%.2f times that", share)
		}
		return nil
	})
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
