//go:build e2e

package daemon

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/waittest"
	"github.com/weftnet/weft/ipam/history"
)

// TestAddressHistory asks a real plugin who had an address, also after it was killed and restarted,
// and after the container is gone.
func TestAddressHistory(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.start()
	pool, subnet, _ := l.pool("10.77.0.0/24", "")
	l.network(subnet, "10.77.0.1/24")
	a := l.request(pool, "10.77.0.5", "/web-1")
	id, refusal := l.endpoint(1, a, "")
	l.want("endpoint", refusal, "")
	ask := func(args ...string) string {
		t.Helper()
		_, out, errs := l.Weft(t, append([]string{"address", "history"}, args...)...)
		return out + errs
	}
	l.want("ready", fmt.Sprint(len(l.Status(t).Endpoints)), "1")
	// Additions to a tenure are written within about a second. If the plugin restarts before that, they are reported
	// again.
	told := func() {
		t.Helper()
		waittest.Until(t, "the history has the endpoint", func() bool { return strings.Contains(ask("10.77.0.5"), id[:12]) })
	}
	told()
	l.again()
	l.AwaitServing(t)
	told()
	row := func(text string) []string {
		lines := strings.Split(strings.TrimSpace(text), "\n")
		return strings.Fields(lines[len(lines)-1])
	}
	now := row(ask("10.77.0.5", "--at", time.Now().Format("2006-01-02T15:04:05")))
	if len(now) < 8 || now[0] != "10.77.0.5" || now[1] != "web-1" || now[2] != id[:12] || !strings.HasPrefix(now[3], "02:") || now[6] != "now" {
		t.Errorf("has it now: %q", now)
	}
	l.Must(t, "NetworkDriver.DeleteEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, netID, id))
	l.release(pool, a)
	var list []history.Tenure
	if text := ask("web-1", "--json"); json.Unmarshal([]byte(text), &list) != nil || len(list) != 1 || list[0].Endpoint != id ||
		list[0].Address != netip.MustParseAddr("10.77.0.5") || list[0].To.IsZero() || list[0].To.Before(list[0].From) {
		t.Errorf("had it: %s", text)
	}
	l.contains("nobody", ask("10.77.0.6"), "nobody known")
	l.contains("a name", ask("web-2"), "nobody known; before Docker 29, containers' names are not known: ask for the address")
	l.contains("two words", ask("a", "b"), "write weft address history [ADDRESS|NAME")
	l.contains("no time", ask("--at", "noon"), "write 14:05")

	l.Kill()
	l.start("HISTORY=0")
	l.AwaitServing(t)
	l.contains("switched off", ask(), "set HISTORY=720h")
}
