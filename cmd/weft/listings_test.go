package main

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/enginetest"
)

const shopID = "0123456789abcdef"

// serveShop serves a plugin whose network shop is on a LAN, and has the container web.
func serveShop(t *testing.T, conflicts ...status.Conflict) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	l, err := plugin.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	h := hoststatus.Empty()
	h.Phase = hoststatus.Serving
	h.Networks = []status.Network{{ID: shopID, Mode: "macvlan", Options: map[string]string{"parent": "eth0"}}}
	h.Endpoints = []status.Endpoint{{
		ID: "web", Network: shopID, State: "up", Announcement: "announced", Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.9/24")},
		Conflicts: conflicts,
	}}
	answer := func(v any) admin.Call { return func(context.Context, []byte) (any, error) { return v, nil } }
	calls := map[string]admin.Call{
		admin.PathStatus:      answer(h),
		admin.PathPolicy:      answer([]matrix.Network{{ID: shopID, Policy: "policy=open", Members: []matrix.Member{{Endpoint: "web"}}}}),
		admin.PathConnections: answer([]map[string]string{{"id": shopID}}),
		admin.PathAntispoof:   answer(struct{}{}),
		admin.PathDrain:       answer(struct{}{}),
		admin.PathUnpublish:   answer(struct{}{}),
	}
	log, _ := test.NewNullLogger()
	var serving sync.WaitGroup
	serving.Go(func() { _ = admin.Serve(t.Context(), l, calls, log) })
	t.Cleanup(serving.Wait)
	return socket
}

// programWithShop returns a program whose engine has web, and the container unrelated on another network.
func programWithShop(t *testing.T) (program, *enginetest.Containers) {
	t.Helper()
	var containers enginetest.Containers
	containers.Set(
		enginetest.Container{Name: "web", State: "running", Network: shopID},
		enginetest.Container{Name: "unrelated", State: "running", Network: "other"},
	)
	mux := http.NewServeMux()
	containers.Handle(mux)
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, `{"Version":"29.6.0"}`) })
	mux.HandleFunc("/networks", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `[{"Id":%q,"Name":"shop"}]`, shopID)
	})
	p := programWithEngine(t, mux)
	p.in = strings.NewReader("policy=closed\nallow front -> back\n")
	return p, &containers
}

// Most of a command's time on a large host goes into Docker's list of containers.
func TestCommandsListAllContainersAtMostOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		command, says string
		listings      int
	}{
		{"ps", "unrelated", 1},
		{"status", "web", 1},
		{"status endpoints", "web", 1},
		{"status networks", "shop", 0},
		{"status peers", "PEER", 0},
		{"network antispoof shop on", "shop", 0},
		{"policy show shop --json", `"web"`, 0},
		{"policy set shop -", "network shop", 0},
		{"connections shop --record 1h", "network shop", 1},
		{"drain web --wait 0", "web: drained on network shop", 1},
		{"drain --all --wait 0", "web: drained on network shop", 1},
		{"unpublish web 8080", "web: unpublished", 1},
	} {
		p, containers := programWithShop(t)
		code, out, errs := runProgram(t, p, append(strings.Fields(c.command), "--socket", serveShop(t))...)
		if code != 0 || !strings.Contains(out, c.says) {
			t.Errorf("weft %s: exit code %d and %q, want %q: %s", c.command, code, out, c.says, errs)
		}
		if got := containers.Reads("unrelated"); got != c.listings {
			t.Errorf("weft %s: %d listings, want %d", c.command, got, c.listings)
		}
	}
}

func TestStatusOfPeersNamesContainerInError(t *testing.T) {
	t.Parallel()
	p, _ := programWithShop(t)
	socket := serveShop(t, status.Conflict{Address: netip.MustParseAddr("192.0.2.9")})
	if code, _, errs := runProgram(t, p, "status", "peers", "--socket", socket); code != 1 || !strings.Contains(errs, "docker restart web") {
		t.Errorf("exit code %d, want 1 and the remedy for web: %s", code, errs)
	}
}

func TestNetworkCreateListsNoContainers(t *testing.T) {
	t.Parallel()
	p, containers := programWithShop(t)
	code, out, errs := runProgram(t, p, "network", "create", "blue", "--dry-run", "--socket", serveShop(t))
	if code != 0 || containers.Reads("unrelated") != 0 {
		t.Errorf("exit code %d after %d listings, want neither: %s%s", code, containers.Reads("unrelated"), out, errs)
	}
}
