package connections

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/datapath"
)

var listStart = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func localEnd(name, address string) End {
	return End{Kind: Container, Name: name, Endpoint: "endpoint of " + name, Address: netip.MustParseAddr(address), Groups: []string{name}}
}

func internetEnd(n int) End {
	return End{Kind: Outside, Address: netip.AddrFrom4([4]byte{8, byte(n >> 16), byte(n >> 8), byte(n)})}
}

func tcpTo(from, to End, port int) Connection {
	return Connection{From: from, To: to, Protocol: Protocol(datapath.TCP), Port: uint16(port), Count: 1, Allowed: true, By: "policy=open"}
}

func filled(l *List) (n Network) {
	l.Fill(&n, listStart)
	n.Since = listStart
	return n
}

func TestScansAndFloodsDisplaceOnlyTheirOwnEntries(t *testing.T) {
	web, db, scanner := localEnd("web", "10.1.0.2"), localEnd("db", "10.1.0.3"), localEnd("scanner", "10.1.0.4")
	established := tcpTo(scanner, db, 5432)
	established.Established = true
	kept := []Connection{tcpTo(web, db, 5432), tcpTo(End{Kind: Outside, Address: netip.MustParseAddr("192.168.1.7")}, web, 80), established}
	var l List
	for _, c := range kept {
		l.Add(c, listStart)
	}
	for i := range 3 * maxPerShare {
		later := listStart.Add(time.Duration(i+1) * time.Second)
		l.Add(tcpTo(scanner, db, i+1), later)
		l.Add(tcpTo(internetEnd(i), web, 80), later)
		l.Add(tcpTo(web, internetEnd(i), 443), later)
	}
	n := filled(&l)
	for _, c := range kept {
		if !slices.ContainsFunc(n.Connections, func(x Connection) bool { return x.From.Address == c.From.Address && x.Port == c.Port }) {
			t.Errorf("%s to %s is gone", c.From.Title(), c.To.Title())
		}
	}
	if len(n.Connections) != 3*maxPerShare+2 || len(n.LimitedClients) != 2 || len(n.LimitedServers) != 1 {
		t.Errorf("%d entries; limited: %v and %v", len(n.Connections), n.LimitedClients, n.LimitedServers)
	}
}

func TestFullListDropsEntriesOfItsLargestShare(t *testing.T) {
	db := localEnd("db", "10.1.0.3")
	var l List
	l.Add(tcpTo(localEnd("web", "10.1.0.2"), db, 5432), listStart)
	for client := range maxEntries/100 + 2 {
		for port := range 100 {
			l.Add(tcpTo(localEnd(fmt.Sprint("job", client), "10.1.0.4"), db, port+1), listStart.Add(time.Second))
		}
	}
	n := filled(&l)
	if len(n.Connections) > maxEntries || !slices.ContainsFunc(n.Connections, func(c Connection) bool { return c.From.Name == "web" }) {
		t.Errorf("%d entries, perhaps without that of web", len(n.Connections))
	}
}

// Each `docker run --rm` has a new name, and leaves a share behind.
func TestFullListDropsOldJobsBeforeConnectionsInUse(t *testing.T) {
	const services = 5
	api, db := localEnd("api", "10.1.0.2"), localEnd("db", "10.1.0.3")
	var l List
	runJobs := func(first, count int) {
		for job := first; job < first+count; job++ {
			l.Add(tcpTo(localEnd(fmt.Sprint("job", job), "10.1.0.4"), db, 5432), listStart.Add(time.Duration(job)*time.Second))
		}
	}
	runJobs(0, maxEntries)
	for port := range services {
		l.Add(tcpTo(api, db, port+1), listStart.Add(maxEntries*time.Second))
	}
	runJobs(maxEntries, 1000)
	n := filled(&l)
	ofAPI := slices.DeleteFunc(n.Connections, func(c Connection) bool { return c.From.Name != "api" })
	if len(ofAPI) != services || len(n.LimitedClients) > 0 || len(n.Unseen) != 1 {
		t.Errorf("api has %d entries; limited: %d; unseen: %q", len(ofAPI), len(n.LimitedClients), n.Unseen)
	}
}

func TestCountersReportOnlyNewPackets(t *testing.T) {
	attempt := datapath.Attempt{Proto: datapath.TCP, Port: 80}
	var c Counters
	for _, read := range []struct {
		what           string
		at, expires    time.Duration
		packets, added uint64
		changed        bool
	}{
		{"a new entry", 0, 55 * time.Second, 2, 2, true},
		{"no further packet", 10 * time.Second, 45 * time.Second, 2, 0, false},
		{"further packets", 50 * time.Second, 5 * time.Second, 5, 3, true},
		{"the entry has expired and returned", 60 * time.Second, 58 * time.Second, 5, 5, true},
		{"the table was rebuilt", 70 * time.Second, 59 * time.Second, 1, 1, true},
	} {
		entries := map[datapath.Attempt]datapath.AttemptCount{attempt: {Packets: read.packets, Expires: read.expires}}
		if added, changed := c.Changes(entries, listStart.Add(read.at))[attempt]; added != read.added || changed != read.changed {
			t.Errorf("%s: %d packets, changed: %t", read.what, added, changed)
		}
	}
}

func TestRowsFoldScansAndCrowdsAndBeginWithRefusals(t *testing.T) {
	web, db, scanner := localEnd("web", "10.1.0.2"), localEnd("db", "10.1.0.3"), localEnd("scanner", "10.1.0.4")
	var l List
	l.Add(tcpTo(web, db, 5432), listStart)
	l.Add(tcpTo(localEnd("web", "fd00::2"), localEnd("db", "fd00::3"), 5432), listStart)
	open := tcpTo(web, End{Kind: Container, Address: netip.MustParseAddr("10.1.1.2"), Host: "two"}, 6379)
	open.Count = 0
	l.Add(open, listStart)
	for i := range 20 {
		l.Add(tcpTo(internetEnd(i), web, 80), listStart)
		refused := tcpTo(scanner, db, i+1)
		refused.Allowed, refused.By = false, "policy=closed"
		l.Add(refused, listStart)
	}
	var got []string
	for _, r := range filled(&l).Rows() {
		got = append(got, strings.Join(slices.Delete(r, 4, 5), " | "))
	}
	want := []string{
		"scanner (scanner) | db (db) | tcp, 20 ports | 20 | refused by policy=closed",
		"web (web) | 10.1.1.2 on two | tcp 6379 | open | allowed by policy=open",
		"web (web) | db (db) | tcp 5432 | 2 | allowed by policy=open",
		"internet, 20 addresses | web (web) | tcp 80 | 20 | allowed by policy=open",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
