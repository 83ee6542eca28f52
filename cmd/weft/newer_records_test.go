package main

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// A later release has added a field to a record. This release refuses to serve, and changes neither the records nor the
// kernel, so the user can return to the later release.
func TestServeRefusesRecordsOfANewerRelease(t *testing.T) {
	t.Parallel()
	ns, dir := netnstest.New(t), t.TempDir()
	serve := func() *servetest.Plugin { return servetest.StartIn(t, ns, dir) }
	p := serve()
	pool := p.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.99.0.0/24"}`)
	p.Must(t, "IpamDriver.RequestAddress", fmt.Sprintf(`{"PoolID":%q,"Address":"10.99.0.2"}`, pool["PoolID"]))
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":{}},`+
		`"IPv4Data":[{"AddressSpace":"l","Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}],"IPv6Data":[]}`)
	p.Must(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"`+netID+`","EndpointID":"`+epID+`","Interface":{"Address":"10.99.0.2/24"},"Options":{}}`)
	p.Stop(t)

	kernel := func() string { return ns.Exec("ip", "-o", "address") + ns.Exec("nft", "list", "ruleset") }
	// A normal start writes these records first; a start that refuses to serve must not write them.
	deleteRecords(t, dir+"/weft.db", instanceKey, bootKey, machineKey)
	before, tried := kernel(), 0
	files, err := filepath.Glob(dir + "/*.db")
	if err != nil || len(files) != 2 {
		t.Fatalf("stores: %v %v", files, err)
	}
	for _, file := range files {
		for _, r := range recordsOf(t, file) {
			if !bytes.HasPrefix(r.Value, []byte(`{"Version":`)) {
				continue
			}
			tried++
			later := r
			later.Value = append(bytes.TrimSuffix(bytes.Clone(r.Value), []byte("}")), `,"Later":1}`...)
			want := recordsOf(t, file, later)
			p := serve()
			status, m := p.Call(t, "NetworkDriver.Leave", leaveNothing)
			if text := fmt.Sprint(m["Err"]); status != 500 || !strings.Contains(text, r.Key) || !strings.Contains(text, "use the release that wrote it") {
				t.Errorf("%s: %d %s", r.Key, status, text)
			}
			p.Stop(t)
			if diff := cmp.Diff(want, recordsOf(t, file)); diff != "" {
				t.Errorf("%s: records were changed:\n%s", r.Key, diff)
			}
			if diff := cmp.Diff(before, kernel()); diff != "" {
				t.Errorf("%s: the kernel was changed:\n%s", r.Key, diff)
			}
			recordsOf(t, file, r)
		}
	}
	if tried < 4 {
		t.Errorf("%d records were tried, want a pool, an address, a network and an endpoint", tried)
	}
	p = serve()
	p.Must(t, "NetworkDriver.EndpointOperInfo", `{"NetworkID":"`+netID+`","EndpointID":"`+epID+`"}`)
	p.Stop(t)
}

func deleteRecords(t *testing.T, file string, keys ...string) {
	t.Helper()
	s, err := store.Open(file, store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Write(t.Context(), store.Batch{Delete: keys}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// recordsOf writes records to the store in a file, and returns all of the store's records.
func recordsOf(t *testing.T, file string, set ...store.Record) []store.Record {
	t.Helper()
	return recordsAfter(t, file, store.Batch{Set: set})
}

// recordsAfter changes a database, and returns all its records.
func recordsAfter(t *testing.T, file string, change store.Batch) []store.Record {
	t.Helper()
	s, err := store.Open(file, store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Write(t.Context(), change); err != nil {
		t.Fatal(err)
	}
	all, err := s.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return all
}
