package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// A plugin backs up its records to the kernel when it stops, and a plugin with an empty state restores them. A plugin
// that has a state keeps it. The backup contains no keys or passwords, and uninstall deletes it.
func TestReinstalledPluginRestoresBackupFromKernel(t *testing.T) {
	t.Parallel()
	ns := netnstest.New(t)
	serve := func(dir string) *servetest.Plugin { return servetest.StartIn(t, ns, dir) }
	left := func() bool { return strings.Contains(ns.Exec("nft", "list", "tables"), "weft.records") }
	first := t.TempDir()
	p := serve(first)
	p.AwaitServing(t)
	p.Stop(t)
	recordsOf(t, filepath.Join(first, "weft.db"), store.Record{Key: "vpn", Value: []byte(`{"Links":["wg0"],"Addr":"10.9.0.1"}`)})
	p = serve(first)
	pool := p.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.99.0.0/24"}`)
	const options = `{"com.docker.network.enable_ipv4":true,"com.docker.network.generic":{"egress":"group:vpn"}}`
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":`+options+`,
		"IPv4Data":[{"Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}]}`)
	p.Must(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"`+netID+`","EndpointID":"`+epID+`","Interface":{"Address":"10.99.0.2/24"},"Options":{}}`)
	removed := p.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.98.0.0/24","Options":{"tenant":"red"}}`)["PoolID"]
	p.Must(t, "IpamDriver.RequestAddress", fmt.Sprintf(`{"PoolID":%q,"Options":{"com.docker.network.endpoint.name":"db"}}`, removed))
	p.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, removed))
	p.Stop(t)
	if !left() {
		t.Fatal("no records are in the kernel")
	}

	second := t.TempDir()
	p = serve(second)
	p.Must(t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/x"}`, netID, epID))
	if left() {
		t.Error("the records are still in the kernel, where they grow old")
	}
	p.Stop(t)
	// The backup omits the records with the first four key prefixes of this list, and includes the others.
	known := []string{
		"host/wireguard", "host/ipsec", bootKey, "history/",
		instanceKey, machineKey, "host/id", "ipam/duid", "ipam/ula", "swarm/self", rareSubnetsKey,
		record.NetworkPrefix, "antispoof/", "onlink/", "parent/", record.SavedPortsPrefix, record.RemovedNetworkPortsPrefix, "port-grants/", "fixed-subnets/",
		"pooluser/", "owndns/", "router/", "last-groups/", "policy/", "egress-switch/", "vpn",
		"ipam/pool/", "ipam/addr/", "ipam/name/", "ipam/kept/", "ipam/tenant-kept/",
		"ipam/lease/", "ipam/dhcp-clients/", "ipam/pinned/", "ipam/server/", "ipam/server-static/", "ipam/release/", "ipam/back",
	}
	now := map[string]string{}
	for _, r := range recordsOf(t, filepath.Join(second, "weft.db")) {
		now[r.Key] = string(r.Value)
	}
	for _, r := range recordsOf(t, filepath.Join(first, "weft.db")) {
		at := slices.IndexFunc(known, func(p string) bool { return strings.HasPrefix(r.Key, p) })
		switch {
		case at < 0:
			t.Errorf("record %s: decide whether the copy has it", r.Key)
		case at < 2 && now[r.Key] == string(r.Value):
			t.Errorf("the key %s was in the kernel", r.Key)
		case at > 3 && now[r.Key] != string(r.Value) && r.Key != "ipam/back":
			t.Errorf("%s was %s and is %q", r.Key, r.Value, now[r.Key])
		}
	}

	p = serve(first) // This state is outdated but not empty, so the backup is ignored.
	p.Must(t, "NetworkDriver.DeleteNetwork", `{"NetworkID":"`+netID+`"}`)
	p.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, pool["PoolID"]))
	p.Stop(t)
	if left() {
		t.Error("records without a network or a pool are in the kernel")
	}

	p = serve(second)
	p.Must(t, "NetworkDriver.EndpointOperInfo", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, netID, epID))
	p.Stop(t)
	_, out, _ := weftIn(t, ns, "uninstall")
	if !strings.Contains(out, "records of the stopped plugin") || left() {
		t.Errorf("uninstall left them: %s", out)
	}
}

// Without this record, an overlay would switch to egress=driver, and hide its ports from a program such as Traefik.
func TestReinstallKeepsRecordAboutEngineEgress(t *testing.T) {
	t.Parallel()
	ns := netnstest.New(t)
	p := servetest.StartIn(t, ns, t.TempDir())
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":{"egress":"engine"}},`+
		`"IPv4Data":[{"Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}]}`)
	keep := handover.ImportRequest{Network: netID, State: handover.State{KeepsEngineEgress: true}}
	if err := admin.Post(t.Context(), p.AdminSocket(), admin.PathImport, keep, new(struct{})); err != nil {
		t.Fatal(err)
	}
	p.Stop(t)

	p = servetest.StartIn(t, ns, t.TempDir())
	p.AwaitServing(t)
	var export handover.Export
	if err := admin.Post(t.Context(), p.AdminSocket(), admin.PathExport, handover.ExportRequest{Network: netID}, &export); err != nil {
		t.Fatal(err)
	}
	if !export.State.KeepsEngineEgress {
		t.Error("the reinstalled plugin has lost the record")
	}
}

// weft is only the IPAM driver, as under Docker's macvlan. After a reinstall, the next container must not get the
// address of a running container.
func TestReinstallKeepsAddressesUnderAnotherDriver(t *testing.T) {
	t.Parallel()
	ns := netnstest.New(t)
	p := servetest.StartIn(t, ns, t.TempDir())
	p.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-global","Pool":"10.98.0.0/24"}`)
	pool := p.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.99.0.0/24"}`)
	request := fmt.Sprintf(`{"PoolID":%q}`, pool["PoolID"])
	running := p.Must(t, "IpamDriver.RequestAddress", request)["Address"]
	p.Stop(t)

	p = servetest.StartIn(t, ns, t.TempDir())
	if next := p.Must(t, "IpamDriver.RequestAddress", request)["Address"]; next == running {
		t.Errorf("two containers have %v", next)
	}
	p.Must(t, "IpamDriver.ReleasePool", request)
	p.Stop(t)
	if tables := ns.Exec("nft", "list", "tables"); strings.Contains(tables, "weft.records") {
		t.Errorf("only a pool of a swarm is left, but there is a backup: %s", tables)
	}
}

// A saved firewall brings back a backup that lacks a later container.
func TestOutdatedBackupRestoresOnlyHostIdentity(t *testing.T) {
	t.Parallel()
	ns, dir := netnstest.New(t), t.TempDir()
	p := servetest.StartIn(t, ns, dir)
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{},"IPv4Data":[{"Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}]}`)
	p.Stop(t)
	saved := filepath.Join(t.TempDir(), "saved.nft")
	ns.Exec("sh", "-ec", `nft list table inet weft.records >"$0"`, saved)
	p = servetest.StartIn(t, ns, dir)
	p.Must(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"`+netID+`","EndpointID":"`+epID+`","Interface":{"Address":"10.99.0.2/24"},"Options":{}}`)
	p.Stop(t)
	ns.Exec("sh", "-ec", `nft delete table inet weft.records; nft -f "$0"`, saved)
	next := t.TempDir()
	p = servetest.StartIn(t, ns, next)
	p.AwaitLog(t, "lack some of its bridges and containers")
	p.AwaitServing(t)
	if s := statusOf(t, p); len(s.Networks) > 0 || len(s.Unclaimed) == 0 {
		t.Errorf("%d networks, unclaimed %q", len(s.Networks), s.Unclaimed)
	}
	p.Stop(t)
	id := func(dir string) string {
		for _, r := range recordsOf(t, filepath.Join(dir, "weft.db")) {
			if r.Key == "host/id" {
				return string(r.Value)
			}
		}
		return ""
	}
	if was, is := id(dir), id(next); was == "" || is != was {
		t.Errorf("the host's ID was %q, and is %q", was, is)
	}
}
