package main

import (
	"encoding/json"
	"net"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// dial opens a TCP connection from a container, and closes it again.
func (x *testHost) dial(name, address string) (err error) {
	x.NS[name].Do(func() {
		var c net.Conn
		if c, err = net.DialTimeout("tcp", address, waittest.Timeout); err == nil {
			err = c.Close()
		}
	})
	return err
}

// recordShop returns a host whose network shop has recorded an accepted connection, and one to a closed port.
func recordShop(t *testing.T) (x *testHost, shop string) {
	t.Helper()
	x, shop = newTestHost(t), servetest.HexID("shop")
	x.Network("shop", 6, "")
	x.Connect("front", "shop", "10.6.0.2", `"group":"web"`)
	x.Connect("back", "shop", "10.6.0.3", `"group":"db"`)
	x.listen("back", ":5432")
	x.wantOutput(1, "has recorded no connections; run `sudo weft connections", "policy", "suggest", shop)
	x.wantOutput(0, "", "connections", shop, "--record", "1h")
	if err := x.dial("front", "10.6.0.3:5432"); err != nil {
		t.Fatal(err)
	}
	if x.dial("back", "10.6.0.2:22") == nil {
		t.Fatal("a closed port answers")
	}
	return x, shop
}

// wantOutput runs a command, checks its exit code and a part of its output, and returns the whole.
func (x *testHost) wantOutput(code int, part string, words ...string) string {
	x.t.Helper()
	out, got := x.command(words...)
	if got != code || !strings.Contains(out, part) {
		x.t.Errorf("weft %s: exit code %d:\n%s\nwant %d: %s", words, got, out, code, part)
	}
	return out
}

func TestSuggestedPolicyCanBeTriedAndSet(t *testing.T) {
	t.Parallel()
	x, shop := recordShop(t)
	const want = "#   allow db -> web tcp 22\npolicy=closed\negress_policy=none\nallow web -> db tcp 5432\n"
	suggested := writeTempFile(t, x.wantOutput(0, want, "policy", "suggest", shop))
	x.wantOutput(0, "      egress_policy: none\n      allow: |\n        web -> db tcp 5432\n", "policy", "suggest", shop, "--compose")
	x.wantOutput(0, "would cut no recorded connection\n", "policy", "try", shop, suggested)

	closed := writeTempFile(t, "policy=closed")
	out := x.wantOutput(1, "would cut 1 recorded connection\n", "policy", "try", shop, closed)
	if words := strings.Join(strings.Fields(out), " "); !strings.Contains(words, "front back tcp 5432 works") || !strings.Contains(words, "back front tcp 22 no answer") {
		t.Error(out)
	}
	const cut = " 1 recorded connection of this host:\n#   front -> back tcp 5432, last seen "
	x.wantOutput(0, "would cut"+cut, "policy", "set", shop, closed, "--dry-run")
	x.wantOutput(0, "policy=open\n", "policy", "show", shop)

	if out := x.wantOutput(0, "policy updated", "policy", "set", shop, suggested); strings.Contains(out, "cuts") {
		t.Error(out)
	}
	if err := x.dial("front", "10.6.0.3:5432"); err != nil {
		t.Error(err)
	}
	x.wantOutput(0, "cuts"+cut, "policy", "set", shop, closed)
}

func TestSuggestAndTryTakeTheListsOfOtherHosts(t *testing.T) {
	t.Parallel()
	x, shop := recordShop(t)
	var lists []connections.Network
	if err := json.Unmarshal([]byte(x.wantOutput(0, "", "connections", "--json")), &lists); err != nil {
		t.Fatal(err)
	}
	lists[0].Host = "h2"
	for i := range lists[0].Connections {
		lists[0].Connections[i].From = connections.End{Kind: connections.Container, Name: "cron", Address: lists[0].Connections[i].From.Address.Next()}
	}
	data, err := json.Marshal(lists)
	if err != nil {
		t.Fatal(err)
	}
	list := writeTempFile(t, string(data))

	out := x.wantOutput(0, "\nallow * -> db tcp 5432\n", "policy", "suggest", shop, list)
	if !strings.HasPrefix(out, "warning: * covers all containers, and stands for those without a group: cron on h2") {
		t.Errorf("the standard error lacks the warning:\n%s", out)
	}
	file := writeTempFile(t, "policy=closed; allow web -> db")
	x.wantOutput(1, "cron on h2", "policy", "try", shop, file, list)
	x.wantOutput(2, file+": not a list of connections", "policy", "try", shop, file, file)
	x.wantOutput(2, "/dev/zero: larger than 64 MiB", "policy", "suggest", shop, "/dev/zero")
}

func TestSavedListStandsInForALostRecording(t *testing.T) {
	t.Parallel()
	x, shop := recordShop(t)
	x.Network("blog", 7, "")
	blog := servetest.HexID("blog")
	saved := x.wantOutput(0, "", "connections", shop, "--json")
	list := writeTempFile(t, strings.ReplaceAll(saved, shop, blog))
	x.wantOutput(0, "\nallow web -> db tcp 5432\n", "policy", "suggest", blog, list)
}
