package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel/nft"
)

// A missing kernel feature that only one kind of network needs is a note, not an error.
func TestMissingOptionalKernelFeatureIsOnlyANote(t *testing.T) {
	f := Facts{Host: hostinfo.Host{Kernel: "6.1", Lacks: []hostinfo.Feature{{Name: "bridge"}, {Name: "ipvlan", For: "mode=ipvlan"}}}}
	list := f.Findings()
	if len(list) != 2 || list[0].Code != health.KernelUnfit || list[1].Code != health.KernelLacks || list[1].Severity != health.Note {
		t.Errorf("found %v", list)
	}
}

func TestUnreachableEngineIsReported(t *testing.T) {
	if list := (Facts{Silent: "connection refused"}).Findings(); len(list) != 1 || list[0].Code != health.EngineUnavailable {
		t.Errorf("found %v", list)
	}
}

// The plugin stops with Docker, so the remedy is to start Docker.
func TestStoppedEngineRemedyIsToStartDocker(t *testing.T) {
	list := (Facts{Silent: "connection refused", Plugins: []Plugin{{Error: "connection refused"}}}).Findings()
	if len(list) != 2 || list[0].Code != health.EngineUnavailable || list[1].Code != health.PluginDown || !strings.HasPrefix(list[1].Do, "start Docker first") {
		t.Errorf("found %v", list)
	}
}

// The remedy must not be to enable a plugin that the engine no longer has.
func TestRemovedPluginRemedyIsToReinstall(t *testing.T) {
	for want, drivers := range map[string]map[string]string{
		"run `weft install` again": {"p1": "vieux/sshfs:latest"}, "docker plugin enable weft": {"p2": "weft:latest"},
		"run `weft install` again, with":                                     {},
		"docker plugin enable lab/weft:1.0; docker plugin enable weft-swarm": {"p2": "weft-swarm:latest", "p3": "lab/weft:1.0"},
	} {
		f := Facts{Engine: &engine.Engine{}, Drivers: drivers, Plugins: []Plugin{{Error: "connection refused"}}}
		if list := checkPlugins(f); len(list) != 1 || !strings.HasPrefix(list[0].Do, want) {
			t.Errorf("found %v, want %q", list, want)
		}
	}
}

func TestNetworksOfOtherEnginesOrPluginsAreIgnored(t *testing.T) {
	const mine, other = "aaaaaaaaaaaa", "bbbbbbbbbbbb"
	plugin := func(socket, network string) Plugin {
		p := Plugin{Host: hoststatus.Empty(), Socket: socket, Settings: map[string]string{"socket": "/run/docker/plugins/weft.sock"}}
		p.Phase, p.Networks = hoststatus.Serving, []status.Network{{ID: network}}
		return p
	}
	f := Facts{
		Now: time.Now(), Drivers: map[string]string{"p1": "weft:latest", "p2": "weft-global:latest"},
		Engine: &engine.Engine{Networks: []engine.Network{{ID: mine, Driver: "weft:latest", Scope: "local"}}},
	}
	for name, c := range map[string]struct {
		plugin Plugin
		want   string
	}{
		"its own":                   {plugin("/a/plugins/p1/propagated-mount/admin.sock", mine), ""},
		"another engine's":          {plugin("/b/plugins/p3/propagated-mount/admin.sock", other), ""},
		"only another plugin asked": {plugin("/a/plugins/p2/propagated-mount/admin.sock", mine), ""},
		"lost":                      {plugin("/a/plugins/p1/propagated-mount/admin.sock", other), "weft network restore"},
		"unmanaged, for two engines": {plugin("/var/lib/weft/admin.sock", other),
			"unless another Docker on this host has it: weft network forget " + other + ", which deletes"},
	} {
		f.Plugins = []Plugin{c.plugin}
		list := checkNetworks(f)
		if (len(list) > 0) != (c.want != "") || len(list) > 0 && !strings.HasPrefix(list[0].Do, c.want) {
			t.Errorf("%s: found %v, want %q", name, list, c.want)
		}
	}
}

// Frames of a network without a parent reach no virtual switch, so MAC filtering is not a problem.
func TestParentlessMacvlanInVMIsNotReported(t *testing.T) {
	p := Plugin{Host: hoststatus.Empty()}
	p.Networks = []status.Network{{ID: "a", Mode: "macvlan", Link: "wfda"}}
	dummy := hostinfo.Link{Name: "wfda", Kind: "dummy", Ours: true, Up: true, Carrier: true}
	f := Facts{Plugins: []Plugin{p}, Host: hostinfo.Host{Vendor: "VMware, Inc.", Links: []hostinfo.Link{dummy}}}
	if list := checkParents(f); len(list) > 0 {
		t.Errorf("found %v", list)
	}
}

func TestFindingsShowNamesInsteadOfIDs(t *testing.T) {
	f := Facts{Engine: &engine.Engine{
		Networks:   []engine.Network{{ID: strings.Repeat("ab", 32), Name: "blue"}},
		Containers: []engine.Container{{Name: "web", Endpoints: []engine.Endpoint{{ID: strings.Repeat("cd", 32), NetworkName: "blue"}}}},
	}}
	for id, want := range map[string]string{
		"network abababababab":  "network blue",
		"endpoint cdcdcdcdcdcd": "container web on network blue",
		"pool 10.0.0.0/8":       "pool 10.0.0.0/8",
	} {
		if got := f.names().Replace(id); got != want {
			t.Errorf("%s: %s, want %s", id, got, want)
		}
	}
}

func TestLostEndpointRemedyNamesTheContainer(t *testing.T) {
	p := Plugin{Host: hoststatus.Empty()}
	p.Endpoints = []status.Endpoint{{ID: "e1", State: "lost"}, {ID: "e2", State: "lost"}}
	f := Facts{Plugins: []Plugin{p}, Engine: &engine.Engine{Containers: []engine.Container{{Name: "web", Endpoints: []engine.Endpoint{{ID: "e1"}}}}}}
	var got []string
	for _, x := range checkPlugins(f) {
		got = append(got, x.Do)
	}
	if want := []string{"if the container runs: docker restart web", "if the container runs: docker restart CONTAINER"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Doctor lists everything that weft left on the host, with the command that removes each item.
func TestLeftoversAreListedWithRemovalCommands(t *testing.T) {
	if d := (Facts{Plugins: []Plugin{{Error: "none found"}}}).Left(nil); d.Bad() || len(d.Findings) != 0 {
		t.Errorf("a clean host: %+v", d)
	}
	f := Facts{
		Plugins: []Plugin{{}},
		Engine:  &engine.Engine{Networks: []engine.Network{{Name: "blue", Driver: "registry:5000/weft:1.0"}, {Name: "host", Driver: "host"}}},
		Host: hostinfo.Host{
			Links:   []hostinfo.Link{{Name: "eth0"}, {Name: "wfb1", Kind: "bridge", Ours: true}},
			Tables:  []string{"inet weft", "inet weft_lab"},
			Forward: []nft.Forward{{Program: "iptables-nft", Ours: []string{"-j ACCEPT"}}},
		},
	}
	left := func() (got []string) {
		for _, x := range f.Left([]string{"/var/lib/weft"}).Findings {
			got = append(got, x.Detail+" > "+x.Do)
		}
		return got
	}
	got := left()
	want := []string{
		"Docker has it, with driver registry:5000/weft:1.0 > docker network rm blue",
		"it runs > remove its networks, then weft uninstall --all, which deletes its records and settings",
		"bridge wfb1; iptables-nft FORWARD -j ACCEPT; nft table inet weft; nft table inet weft_lab > weft uninstall; weft uninstall --instance lab",
		"/var/lib/weft > rm -r /var/lib/weft, which deletes the service's records for good",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	f.Engine.Networks[0].ID = "n1"
	f.Engine.Containers = []engine.Container{
		{Name: "web", Endpoints: []engine.Endpoint{{ID: "e1", Network: "n1"}}},
		{Name: "db", Endpoints: []engine.Endpoint{{ID: "e2", Network: "n1"}}},
		{Name: "stopped", Endpoints: []engine.Endpoint{{Network: "n1"}}},
		{Name: "elsewhere", Endpoints: []engine.Endpoint{{ID: "e3", Network: "n2"}}},
	}
	got = left()
	if !strings.HasSuffix(got[0], " > docker stop web db; docker network rm blue") ||
		!strings.Contains(got[2], " > stop the containers and remove the networks above, then weft uninstall") {
		t.Errorf("containers run:\n%s", strings.Join(got, "\n"))
	}
}

func TestPrintFormatsAndCountsFindings(t *testing.T) {
	for _, c := range []struct {
		list []health.Finding
		want string
	}{
		{nil, "nothing is wrong\nchecked: all\n"},
		{
			[]health.Finding{
				{Severity: health.Error, Title: "it broke", Follows: "no traffic", Do: "mend it", Subject: "host a\x1b[2J", Detail: "x"},
				{Severity: health.Note, Title: "t", Follows: "f", Do: "d"},
			},
			"ERROR: host a?[2J: it broke (x)\n  so: no traffic\n  do: mend it\n\nNOTE: t\n  so: f\n  do: d\n\n1 error, 1 note\nchecked: all\n",
		},
	} {
		var b strings.Builder
		if err := (Document{"all", c.list}).Print(&b); err != nil || b.String() != c.want {
			t.Errorf("%v, got\n%s\nwant\n%s", err, &b, c.want)
		}
	}
}

// The text shows only the most specific finding about an unreachable host. The JSON has all findings.
func TestUnreachableHostIsPrintedOnce(t *testing.T) {
	gossipAddr := netip.MustParseAddrPort("192.0.2.2:7947")
	for _, c := range []struct {
		warning       string
		gossipResults map[netip.AddrPort]error
		want          health.Code
		found         int
	}{
		{"", nil, health.HostUnreachable, 1},
		{"it does not answer", nil, health.HostRefused, 2},
		{"it does not answer", map[netip.AddrPort]error{gossipAddr: syscall.ECONNREFUSED}, health.PortClosed, 3},
		{"it has another password", map[netip.AddrPort]error{gossipAddr: nil}, health.HostRefused, 2},
	} {
		p := Plugin{Host: hoststatus.Empty(), GossipPorts: c.gossipResults}
		p.Cluster.Peers = []cluster.Peer{{ID: "2", Name: "host2", VTEP: gossipAddr.Addr(), Unreachable: time.Now()}}
		if c.warning != "" {
			p.Cluster.Warnings = []cluster.Warning{{Peer: "192.0.2.2", ID: "2", Reason: c.warning}}
		}
		d := Document{Findings: Facts{Plugins: []Plugin{p}}.Findings()}
		d.Findings = slices.DeleteFunc(d.Findings, func(f health.Finding) bool { return f.ID != "2" })
		var b strings.Builder
		err := d.Print(&b)
		if err != nil || !strings.Contains(b.String(), "\n1 warning\n") || !strings.Contains(b.String(), c.want.Of("", "").Title) ||
			len(d.Findings) != c.found {
			t.Errorf("%+v: %d findings, error %v:\n%s", c, len(d.Findings), err, &b)
		}
	}
}

func TestHostWithoutTokenIsToldToJoin(t *testing.T) {
	p := Plugin{Host: hoststatus.Empty(), Settings: map[string]string{}}
	p.Cluster.Alone = time.Now()
	p.Cluster.Peers = []cluster.Peer{{ID: "2", Name: "host2", VTEP: netip.MustParseAddr("192.0.2.2"), Unreachable: time.Now()}}
	if addrs := p.unreachableGossipAddrs(); len(addrs) > 0 {
		t.Errorf("the ports %v are suspected", addrs)
	}
	d := Document{Findings: Facts{Plugins: []Plugin{p}}.Findings()}
	var b strings.Builder
	if err := d.Print(&b); err != nil || !strings.Contains(b.String(), "no token or PEERS") || strings.Contains(b.String(), "start the host") {
		t.Errorf("error %v:\n%s", err, &b)
	}
}

func TestPrintGroupsFindingsWithSameAdvice(t *testing.T) {
	kind := health.Kind{Severity: health.Note, Title: "missing", Follows: "refused", Do: "install it"}
	d := Document{Checked: "all", Findings: []health.Finding{
		{Kind: kind, Subject: "vlan"},
		{Kind: kind, Subject: "xfrm"},
		health.Finding{Kind: kind, Subject: "dummy"}.Doing("load it"),
	}}
	const want = `NOTE: vlan: missing
NOTE: xfrm: missing
  so: refused
  do: install it

NOTE: dummy: missing
  so: refused
  do: load it

3 notes
checked: all
`
	var out strings.Builder
	if err := d.Print(&out); err != nil {
		t.Fatal(err)
	}
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}
