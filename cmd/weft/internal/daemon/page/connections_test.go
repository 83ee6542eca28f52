package page

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/listing"
)

const testToken = "0123456789abcdef"

// end returns a container of this host.
func end(name, address string, groups ...string) connections.End {
	return connections.End{Kind: connections.Container, Address: netip.MustParseAddr(address), Name: name, Endpoint: "id-" + address, Groups: groups}
}

func outside(address string) connections.End {
	return connections.End{Kind: connections.Outside, Address: netip.MustParseAddr(address)}
}

// allowed returns a TCP connection that a rule has allowed.
func allowed(from, to connections.End, port uint16, count uint64, rule string) connections.Connection {
	return connections.Connection{
		From: from, To: to, Protocol: connections.Protocol(datapath.TCP), Port: port, Count: count,
		First: created, Last: time.Now(), Allowed: true, By: rule,
	}
}

// refused returns a TCP connection that no rule has allowed.
func refused(from, to connections.End, port uint16, count uint64) connections.Connection {
	c := allowed(from, to, port, count, "no rule allows it")
	c.Allowed = false
	return c
}

// recordingShop returns a cluster whose overlay has a policy. Its bridge has recorded for an hour, and its macvlan never.
func recordingShop() *site {
	s := shop()
	s.docker.Networks = map[string]string{s.Networks[0].ID: "shop", s.Networks[1].ID: "backups", s.Networks[2].ID: "lan"}
	web, api, worker := end("web", "10.44.0.2", "web"), end("api", "10.44.0.3", "api"), end("worker", "10.44.0.4", "worker")
	db := connections.End{Kind: connections.Container, Address: netip.MustParseAddr("10.44.2.11"), Name: "db", Groups: []string{"db"}, Host: "beta"}
	s.recorded = []connections.Network{
		{ID: s.Networks[2].ID},
		{
			ID: s.Networks[0].ID, Recording: true, Since: created,
			Unseen: []string{"connections that have carried no packet since then", "connections in which no container of this host takes part"},
			Connections: []connections.Connection{
				allowed(outside("93.184.216.7"), web, 80, 1520, "allow internet -> web tcp 80"),
				allowed(web, api, 8080, 1498, "allow web -> api tcp 8080"),
				allowed(api, db, 5432, 12, "allow api -> db tcp 5432"),
				allowed(worker, db, 5432, 0, "allow worker -> db tcp 5432"),
				refused(web, db, 5432, 7),
				refused(worker, outside("93.184.216.25"), 25, 31),
			},
		},
		{ID: s.Networks[1].ID, Since: created, Until: created.Add(time.Hour)},
	}
	return s
}

// scannedShop adds to recordingShop a container that has tried 400 ports of api and 200 unused addresses, and 300
// clients on the internet.
func scannedShop() *site {
	s := recordingShop()
	n := &s.recorded[1]
	web, api, scanner := n.Connections[1].From, n.Connections[1].To, end("cache", "10.44.0.5", "cache")
	for i := range 400 {
		n.Connections = append(n.Connections, refused(scanner, api, uint16(400-i), 1))
	}
	n.Connections = append(n.Connections, allowed(scanner, api, 8080, 1, "allow * -> api tcp 8080"))
	for i := range 200 {
		unused := connections.End{Kind: connections.Unknown, Address: netip.AddrFrom4([4]byte{10, 44, 9, byte(i)})}
		n.Connections = append(n.Connections, refused(scanner, unused, 22, 1))
	}
	for i := range 300 {
		n.Connections = append(n.Connections, allowed(outside(fmt.Sprintf("2a00:1::%x", i+1)), web, 80, 2, "allow internet -> web tcp 80"))
	}
	n.LimitedClients, n.LimitedServers = []connections.End{scanner}, []connections.End{web}
	return s
}

// describeFlows returns a line for each flow.
func describeFlows(r recording) []string {
	var lines []string
	for _, f := range r.Flows {
		lines = append(lines, fmt.Sprintf("%s (%d) -> %s (%d) %s: allowed %t, %d times",
			r.Parties[f.From].Name, len(f.Clients), r.Parties[f.To].Name, len(f.Servers), f.Service, f.Allowed, f.Count))
	}
	return lines
}

func TestScansAndOutsideClientsAreGroupedIntoFewFlows(t *testing.T) {
	r := newRecording(scannedShop().recorded[1])
	want := []string{
		"internet (301) -> web (1) tcp 80: allowed true, 2120 times",
		"web (1) -> api (1) tcp 8080: allowed true, 1498 times",
		"api (1) -> db (1) tcp 5432: allowed true, 12 times",
		"worker (1) -> db (1) tcp 5432: allowed true, 0 times",
		"web (1) -> db (1) tcp 5432: allowed false, 7 times",
		"worker (1) -> internet (1) tcp 25: allowed false, 31 times",
		"cache (1) -> api (1) tcp, 400 ports: allowed false, 400 times",
		"cache (1) -> api (1) tcp 8080: allowed true, 1 times", // the open port does not vanish among the refused ones
		"cache (1) -> unknown (200) tcp 22: allowed false, 200 times",
	}
	if got := describeFlows(r); !slices.Equal(got, want) {
		t.Fatalf("flows:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if got := r.Flows[6].Merged; len(got) != 400 || got[0] != "tcp 1" || got[399] != "tcp 400" {
		t.Errorf("the scanned ports are %q", got)
	}
}

func TestFewServicesKeepAFlowEach(t *testing.T) {
	web, api := end("web", "10.44.0.2"), end("api", "10.44.0.3")
	var n connections.Network
	for i := range maxServices {
		n.Connections = append(n.Connections, refused(web, api, uint16(80+i), 1))
	}
	ping := refused(web, api, 0, 1)
	ping.Protocol = connections.Protocol(policy.ICMP)
	n.Connections = append(n.Connections, ping)
	if flows := newRecording(n).Flows; len(flows) != maxServices+1 || flows[maxServices].Service != "icmp" {
		t.Errorf("flows: %q", describeFlows(newRecording(n)))
	}
	for i := range maxServices {
		ping.Protocol = connections.Protocol(200 + i)
		n.Connections = append(n.Connections, ping)
	}
	if flows := newRecording(n).Flows; len(flows) != maxServices+1 || flows[maxServices].Service != "9 protocols" {
		t.Errorf("flows after a scan of protocols: %q", describeFlows(newRecording(n)))
	}
}

func TestEndsShareAPartyOnlyIfTheyAreTheSame(t *testing.T) {
	nameless4, nameless6 := end("", "10.44.0.2"), end("", "fd00::2")
	nameless6.Endpoint = nameless4.Endpoint
	remote := end("web", "10.44.2.2")
	remote.Host = "beta"
	neighbor := outside("172.20.0.2")
	neighbor.Name = "web"
	namelessNeighbor := outside("172.20.0.3")
	namelessNeighbor.Endpoint = "neighbor"
	host, gateway := connections.End{Kind: connections.Host}, connections.End{Kind: connections.Gateway}
	for name, c := range map[string]struct {
		a, b connections.End
		same bool
	}{
		"recreated container":           {end("web", "10.44.0.2"), end("web", "10.44.0.9"), true},
		"both families without a name":  {nameless4, nameless6, true},
		"host and gateway":              {host, gateway, true},
		"two containers without a name": {nameless4, end("", "10.44.0.3"), false},
		"same name on another host":     {end("web", "10.44.0.2"), remote, false},
		"same name on another network":  {end("web", "10.44.0.2"), neighbor, false},
		"lan and a nameless container":  {outside("192.168.1.50"), namelessNeighbor, false},
		"lan and internet":              {outside("192.168.1.50"), outside("93.184.216.7"), false},
		"container called internet":     {end("internet", "10.44.0.2"), outside("93.184.216.7"), false},
		"container called host":         {end("host", "10.44.0.2"), host, false},
	} {
		a, _ := partyOf(c.a)
		b, _ := partyOf(c.b)
		if (a == b) != c.same {
			t.Errorf("%s: the parties are %s and %s", name, a, b)
		}
	}
}

func getConnections(h http.Handler, token string) *httptest.ResponseRecorder {
	return serve(h, "GET", "http://localhost/connections", "127.0.0.1:5", "127.0.0.1:80", "Authorization", "Bearer "+token)
}

func TestConnectionsNeedTokenEvenIfTopologyDoesNot(t *testing.T) {
	for name, c := range map[string]struct {
		token, sent string
		want        int
	}{
		"none sent":             {testToken, "", http.StatusUnauthorized},
		"wrong":                 {testToken, "0123456789abcdeF", http.StatusUnauthorized},
		"the page has no token": {"", "", http.StatusUnauthorized},
		"right":                 {testToken, testToken, http.StatusOK},
	} {
		config := recordingShop().config()
		config.Token = c.token
		h := New(config)
		w := getConnections(h, c.sent)
		if w.Code != c.want || strings.Contains(w.Body.String(), "93.184.216.7") != (c.want == http.StatusOK) {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
		if got := w.Header().Get("Cache-Control"); w.Code == http.StatusOK && got != "no-store" {
			t.Errorf("%s: the browser may write the list to disk: %q", name, got)
		}
		data := serve(h, "GET", "http://localhost/data", "127.0.0.1:5", "127.0.0.1:80")
		if data.Code != http.StatusOK || strings.Contains(data.Body.String(), "93.184.216.7") {
			t.Errorf("%s: /data: %d %s", name, data.Code, data.Body)
		}
	}
}

func TestConnectionsHaveDockersNames(t *testing.T) {
	s := recordingShop()
	client := &s.recorded[1].Connections[1].From
	client.Name = ""
	s.docker.Containers = []listing.Summary{{Name: "storefront", Networks: []listing.Attachment{{Endpoint: client.Endpoint}}}}
	var got []recording
	if err := json.NewDecoder(getConnections(New(s.configWithSocket()), testToken).Body).Decode(&got); err != nil {
		t.Fatal(err)
	}
	if flow := describeFlows(got[1])[1]; got[1].Name != "shop" || !strings.HasPrefix(flow, "storefront (1) -> api") {
		t.Errorf("network %s has %s", got[1].Name, flow)
	}
}

// Reading the lists costs more than a request does, so browsers share the result, also if it is an error.
func TestBrowsersShareOneReadingOfConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, readings := shop().config(), 0
		c.Connections = func(context.Context) ([]connections.Network, error) {
			readings++
			return nil, errors.New("no\x1b[2Jsets")
		}
		h := New(c)
		for range 3 {
			w := getConnections(h, testToken)
			if w.Code != http.StatusServiceUnavailable || !strings.HasPrefix(w.Body.String(), "connections: no?[2Jsets") {
				t.Errorf("%d %q", w.Code, w.Body)
			}
		}
		time.Sleep(connectionsTTL)
		getConnections(h, testToken)
		if readings != 2 {
			t.Errorf("%d readings, want 2", readings)
		}
	})
}

// hostileRecording returns a host with markup and terminal escapes in every text of a list of connections.
func hostileRecording() *site {
	s := shop()
	s.docker.Networks = map[string]string{s.Networks[0].ID: evil}
	e := end(evil, "10.44.0.2", evil)
	e.Host = evil
	s.recorded = []connections.Network{{
		ID: s.Networks[0].ID, Name: evil, Recording: true, Since: created, Unseen: []string{evil},
		LimitedClients: []connections.End{e}, LimitedServers: []connections.End{e},
		Connections: []connections.Connection{allowed(e, e, 80, 1, evil)},
	}}
	return s
}

func TestConnectionsHaveNoTerminalControlCharacters(t *testing.T) {
	checkPrintable(t, newRecording(hostileRecording().recorded[0]))
}
