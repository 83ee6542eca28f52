package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// newShopHost returns a host with the network shop, which has these options, and the containers front and back.
func newShopHost(t *testing.T, options string) *testHost {
	t.Helper()
	x := newTestHost(t)
	x.NetworkNames.Store(servetest.HexID("shop"), "shop")
	x.Network("shop", 6, `"com.docker.network.generic":{`+options+`}`)
	x.Connect("front", "shop", "10.6.0.2", `"group":"web"`)
	x.Connect("back", "shop", "10.6.0.3", `"group":"db"`)
	x.listen("back", ":5432")
	return x
}

const shopPolicy = `"policy":"closed","allow":"web -> db tcp 5432"`

// useShop opens the connection that shopPolicy allows.
func (x *testHost) useShop() {
	x.t.Helper()
	if err := x.dial("front", "10.6.0.3:5432"); err != nil {
		x.t.Fatal(err)
	}
}

// sendToFront sends a datagram that shopPolicy refuses.
func (x *testHost) sendToFront() {
	x.t.Helper()
	var c net.Conn
	var err error
	x.NS["back"].Do(func() { c, err = net.Dial("udp", "10.6.0.2:53") })
	if err == nil {
		_, err = c.Write([]byte("x"))
		_ = c.Close()
	}
	if err != nil {
		x.t.Fatal(err)
	}
}

// listedConnections returns what `weft connections --json` prints.
func (x *testHost) listedConnections(words ...string) (list []connections.Network) {
	x.t.Helper()
	out := x.wantOutput(0, "", append([]string{"connections", "--json"}, words...)...)
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		x.t.Fatal(err, out)
	}
	return list
}

// followConnections starts `weft connections --follow`, which must end with the exit code. The returned function waits
// until the output has a text, and returns the output.
func (x *testHost) followConnections(code int, words ...string) (await func(text string) string) {
	x.t.Helper()
	out, err := os.Create(filepath.Join(x.t.TempDir(), "out"))
	if err != nil {
		x.t.Fatal(err)
	}
	p := testProgram(x.t, map[string]string{"DOCKER_HOST": "unix://" + x.EngineSocket})
	p.out, p.err = out, out
	ended := make(chan int)
	go func() {
		ended <- run(x.t.Context(), append([]string{"connections", "--follow", "--state", x.StateDir}, words...), p)
	}()
	x.t.Cleanup(func() {
		if got := <-ended; got != code {
			x.t.Errorf("--follow %s has ended with the exit code %d, want %d", words, got, code)
		}
		_ = out.Close()
	})
	return func(text string) (printed string) {
		waittest.For(x.t, "the command prints "+text, func() error {
			data, err := os.ReadFile(out.Name())
			printed = string(data)
			if err == nil && !strings.Contains(printed, text) {
				return fmt.Errorf("it has printed:\n%s", printed)
			}
			return err
		})
		return printed
	}
}

func TestConnectionsRejectsBadArguments(t *testing.T) {
	t.Parallel()
	x := newShopHost(t, "")
	for words, want := range map[string]string{
		"nowhere":             "nowhere: no such network",
		"nowhere --record 1h": "nowhere: no such network",
		"--record 1h":         "--record needs a network",
		"shop --record 9d":    "write a time of at most 8d, or 0 to stop",
		"shop --record -1h":   "write a time of at most 8d, or 0 to stop",
		"shop --record 10":    `"10" has no unit`,
	} {
		x.wantOutput(2, want, strings.Fields("connections "+words)...)
	}
	if list := x.listedConnections(); len(list) > 0 {
		t.Errorf("a network records: %+v", list)
	}
}

func TestConnectionsRecordsOnRequestAndKeepsTheList(t *testing.T) {
	t.Parallel()
	x := newShopHost(t, `"fastpath":"true"`)
	x.wantOutput(0, "no network records its connections; to begin, run `sudo weft connections NETWORK --record 1h`", "connections")
	x.wantOutput(0, "network shop does not record; to begin, run `sudo weft connections shop --record 1h`", "connections", "shop")
	x.wantOutput(0, "\nno connections\n# the fast path is off", "connections", "shop", "--record", "8d")
	x.useShop()
	x.wantOutput(0, "\nno refused connections\n", "connections", "--refused")

	out := x.wantOutput(0, "network shop has recorded from ", "connections", "shop", "--record", "0")
	if words := strings.Join(strings.Fields(out), " "); !strings.Contains(words, "front (web) back (db) tcp 5432 1 ") || strings.Contains(out, "fast path") {
		t.Error(out)
	}
}

func TestKilledPluginEndsItsRecordingAndRestoresFastPath(t *testing.T) {
	t.Parallel()
	x := newShopHost(t, `"fastpath":"true"`)
	fastPath := x.Host.Exec("nft", "list", "table", "netdev", "weft")
	x.wantOutput(0, "records since", "connections", "shop", "--record", "1h")
	x.Kill()
	x.Plugin = servetest.StartIn(t, x.Host, x.StateDir)
	x.AwaitServing(t)
	x.wantOutput(0, "network shop does not record", "connections", "shop")
	if now := x.Host.Exec("nft", "list", "table", "netdev", "weft"); len(now) != len(fastPath) { // The order of chains varies.
		t.Errorf("the fast path is\n%s\nand was\n%s", now, fastPath)
	}
}

func TestConnectionsShowsVerdictsAndCanOmitAllowedOnes(t *testing.T) {
	t.Parallel()
	x := newShopHost(t, shopPolicy)
	x.useShop()
	x.sendToFront()
	waittest.For(t, "the datagram is listed", func() error {
		if list := x.listedConnections("shop"); len(list[0].Connections) != 2 {
			return fmt.Errorf("got %+v", list)
		}
		return nil
	})
	out := x.wantOutput(0, ", as long as it has a policy\n", "connections")
	if refused := strings.Index(out, "refused by policy=closed"); refused < 0 || refused > strings.Index(out, "allowed by web -> db tcp 5432") {
		t.Error(out)
	}
	if out := x.wantOutput(0, "udp 53", "connections", "--refused"); strings.Contains(out, "5432") {
		t.Error(out)
	}
	n := x.listedConnections("--refused")[0]
	if n.Name != "shop" || n.Refused != 1 || len(n.Connections) != 1 || n.Connections[0].From.Name != "back" {
		t.Errorf("got %+v", n)
	}
}

func TestFollowPrintsEachFurtherConnectionOnce(t *testing.T) {
	t.Parallel()
	x := newShopHost(t, shopPolicy)
	x.useShop()
	awaitText, awaitJSON := x.followConnections(1, "shop"), x.followConnections(0, "--json")
	awaitText("VERDICT")
	awaitJSON(`"port":5432`)
	x.sendToFront()
	if out := awaitText(" shop: back (db) -> front (web) udp 53 refused by policy=closed\n"); strings.Contains(out, "front (web) ->") {
		t.Errorf("a row of the table is repeated:\n%s", out)
	}
	var got []string
	for line := range strings.Lines(awaitJSON(`"port":53,`)) {
		var c followedConnection
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			t.Fatal(err, line)
		}
		got = append(got, c.Network+" "+c.From.Name)
	}
	if strings.Join(got, ", ") != "shop front, shop back" {
		t.Errorf("got %q", got)
	}

	x.Must(t, "NetworkDriver.DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, servetest.HexID("shop")))
	awaitText("network shop has been removed\n")
}

// The proxy serves the IPv6 clients of a container that has only IPv4. It checks them again at each change of a policy.
func TestConnectionThroughProxyIsListedAndCountsOnce(t *testing.T) {
	t.Parallel()
	x, old := newTestHost(t), servetest.HexID("old")
	ids := fmt.Sprintf(`"NetworkID":%q,"EndpointID":%q`, old, servetest.HexID("server"))
	x.Must(t, "NetworkDriver.CreateNetwork", fmt.Sprintf(`{"NetworkID":%q,"IPv4Data":[{"Pool":"10.7.0.0/24","Gateway":"10.7.0.1/24"}]}`, old))
	x.Must(t, "NetworkDriver.CreateEndpoint", `{`+ids+`,"Interface":{"Address":"10.7.0.2/24"}}`)
	link, _ := x.Must(t, "NetworkDriver.Join", `{`+ids+`,"SandboxKey":"/x/server"}`)["InterfaceName"].(map[string]any)
	server := netnstest.New(t)
	server.Take(fmt.Sprint(link["SrcName"]), "eth0", netip.MustParsePrefix("10.7.0.2/24"))
	x.Must(t, "NetworkDriver.ProgramExternalConnectivity",
		`{`+ids+`,"Options":{"com.docker.network.portmap":[{"Proto":6,"Port":80,"HostPort":8080,"HostPortEnd":8080}]}}`)
	x.Sh("host", "ip addr add fd00:9::1/64 dev lan0 nodad")
	x.Sh("outside", "ip addr add fd00:9::9/64 dev eth0 nodad")
	var l net.Listener
	var err error
	server.Do(func() { l, err = net.Listen("tcp", "10.7.0.2:80") })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	connect := func() {
		var client net.Conn
		x.Outside.Do(func() { client, err = net.DialTimeout("tcp", "[fd00:9::1]:8080", waittest.Timeout) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = accepted.Close() })
	}
	wantCount := func(count uint64) {
		t.Helper()
		list := x.listedConnections()[0].Connections
		if len(list) != 1 || list[0].From.Title() != "fd00:9::9" || list[0].Count != count || !list[0].Established {
			t.Errorf("want a count of %d: %+v", count, list)
		}
	}

	connect()
	x.wantOutput(0, "", "connections", old, "--record", "1h")
	wantCount(0)
	connect()
	wantCount(1)
	x.wantOutput(0, "", "policy", "set", old, writeTempFile(t, "policy=closed; allow lan -> *"))
	wantCount(1)
}

func TestConnectionsAdvisesAnUpgradeOfAnOlderPlugin(t *testing.T) {
	t.Parallel()
	state := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(state, daemon.AdminSocket))
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(waittest.Output(t))
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- admin.Serve(ctx, l, map[string]admin.Call{}, log) }()
	code, _, errs := weft(t, "connections", "--state", state)
	if code != 1 || !strings.Contains(errs, admin.ErrOlderPlugin.Error()) {
		t.Errorf("exit code %d: %s", code, errs)
	}
	stop()
	if err := <-served; err != nil {
		t.Error(err)
	}
}
