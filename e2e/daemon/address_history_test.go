//go:build e2e

package daemon

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/history"
)

// TestAddressHistorySurvivesPluginKill queries a real plugin for the past owners of an address, also after the plugin
// was killed and restarted, and after the container is gone.
func TestAddressHistorySurvivesPluginKill(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.start()
	pool, subnet, _ := l.pool("10.77.0.0/24", "")
	l.network(subnet, "10.77.0.1/24")
	a := l.request(pool, "10.77.0.5", "/web-1")
	id, refusal := l.endpoint(1, a, "")
	l.want("endpoint", refusal, "")
	query := func(args ...string) string {
		t.Helper()
		_, out, errs := l.Weft(t, append([]string{"address", "history"}, args...)...)
		return out + errs
	}
	l.want("ready", fmt.Sprint(len(statusOf(t, l.Plugin).Endpoints)), "1")
	// The plugin saves new details of a history entry, such as its endpoint, within about a second. If the plugin
	// restarts before that, the details are reported to the history again.
	awaitEndpoint := func() {
		t.Helper()
		waittest.Until(t, "the history has the endpoint", func() bool { return strings.Contains(query("10.77.0.5"), id[:12]) })
	}
	awaitEndpoint()
	l.restart()
	l.AwaitServing(t)
	awaitEndpoint()
	row := func(text string) []string {
		lines := strings.Split(strings.TrimSpace(text), "\n")
		return strings.Fields(lines[len(lines)-1])
	}
	now := row(query("10.77.0.5", "--at", time.Now().Format("2006-01-02T15:04:05")))
	if len(now) < 8 || now[0] != "10.77.0.5" || now[1] != "web-1" || now[2] != id[:12] || !strings.HasPrefix(now[3], "02:") || now[6] != "now" {
		t.Errorf("has it now: %q", now)
	}
	l.Must(t, "NetworkDriver.DeleteEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, netID, id))
	l.release(pool, a)
	var list []history.Tenure
	if text := query("web-1", "--json"); json.Unmarshal([]byte(text), &list) != nil || len(list) != 1 || list[0].Endpoint != id ||
		list[0].Address != netip.MustParseAddr("10.77.0.5") || list[0].To.IsZero() || list[0].To.Before(list[0].From) {
		t.Errorf("had it: %s", text)
	}
	l.contains("nobody", query("10.77.0.6"), "no entry in the history")
	l.contains("a name", query("web-2"), "no entry in the history; before Docker 29, containers' names are not known: search by address")
	l.contains("two words", query("a", "b"), "write weft address history [ADDRESS|NAME")
	l.contains("no time", query("--at", "noon"), "write 14:05")

	l.Kill()
	l.start("HISTORY=0")
	l.AwaitServing(t)
	l.contains("switched off", query(), "set HISTORY=720h")
}
