package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/servetest"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/waittest"
)

// malformed has, for each setting, an environment in which it is wrong, and the expected error.
// SECRET has no wrong value.
var malformed = map[string]struct {
	env  map[string]string
	want string
}{
	"LOG_LEVEL":      {map[string]string{"LOG_LEVEL": "loud"}, `LOG_LEVEL="loud": choose from trace`},
	"LOG_FORMAT":     {map[string]string{"LOG_FORMAT": "xml"}, `LOG_FORMAT="xml": choose from plain`},
	"POOLS":          {map[string]string{"POOLS": "10.0.0.0/99:24"}, `POOLS="10.0.0.0/99:24": `},
	"SCOPE":          {map[string]string{"SCOPE": "swarm"}, `SCOPE="swarm": choose local, or global`},
	"INSTANCE":       {map[string]string{"INSTANCE": "sixteen-letters-"}, `INSTANCE="sixteen-letters-": `},
	"PEERS":          {map[string]string{"PEERS": "host2:http"}, `PEERS="host2:http": `},
	"SECRET":         {},
	"JOIN":           {map[string]string{"JOIN": "00@host"}, `JOIN="…": not a token`},
	"UNDERLAY":       {map[string]string{"UNDERLAY": "10.0.0.1/24"}, `UNDERLAY="10.0.0.1/24": write the name`},
	"ENCRYPT":        {map[string]string{"ENCRYPT": "yes"}, `ENCRYPT="yes": "yes" is not a choice; valid are false, true, wireguard`},
	"GRACE":          {map[string]string{"GRACE": "10"}, `GRACE="10": not a time`},
	"HISTORY":        {map[string]string{"HISTORY": "59s"}, `HISTORY="59s": not a time`},
	"GOSSIP_PORT":    {map[string]string{"GOSSIP_PORT": "65536"}, `GOSSIP_PORT="65536": not a port`},
	"FORWARD_GUARD":  {map[string]string{"FORWARD_GUARD": "no"}, `FORWARD_GUARD="no": choose on or off`},
	"METRICS":        {map[string]string{"METRICS": "eth0:9793"}, `METRICS="eth0:9793": not an address`},
	"STORE":          {map[string]string{"STORE": "http://10.0.0.9"}, `STORE="http://10.0.0.9": want etcd://`},
	"STORE_CA":       {map[string]string{"STORE": "etcds://h", "STORE_CA": "/nowhere/ca"}, "/nowhere/ca: no such file"},
	"STORE_CERT":     {map[string]string{"STORE": "etcds://h", "STORE_CERT": "/nowhere/cert"}, `read certificate "/nowhere/cert"`},
	"STORE_KEY":      {map[string]string{"STORE": "etcds://h", "STORE_KEY": "/nowhere/key"}, `key "/nowhere/key"`},
	"STORE_USER":     {map[string]string{"STORE": "etcd://h", "STORE_USER": "weft"}, "user without password"},
	"STORE_PASSWORD": {map[string]string{"STORE": "etcd://h", "STORE_PASSWORD": "secret"}, "password without user"},
}

// TestSettings: plugin.json, docs/options.md and the program have the same settings, and the error
// for a wrong one names it.
func TestSettings(t *testing.T) {
	var config struct{ Env []struct{ Name string } }
	b, err := os.ReadFile("../../plugin.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &config); err != nil {
		t.Fatal(err)
	}
	var shipped []string
	for _, e := range config.Env {
		shipped = append(shipped, e.Name)
	}
	slices.Sort(shipped)
	page, err := os.ReadFile("../../docs/options.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Settings of the plugin\n")
	var told, read []string
	for l := range strings.Lines(section) {
		if cell, _, ok := strings.Cut(strings.TrimPrefix(l, "| "), " | "); ok && strings.HasPrefix(l, "| `") {
			for _, m := range regexp.MustCompile("`([A-Z_]+)`").FindAllStringSubmatch(cell, -1) {
				told = append(told, m[1])
			}
		}
	}
	slices.Sort(told)
	p := testProgram(t, nil)
	p.env = func(name string) string {
		read = append(read, name)
		return ""
	}
	_, help, _ := runProgram(t, p, "serve", "-h")
	slices.Sort(read)
	tested := slices.Sorted(maps.Keys(malformed))
	if !slices.Equal(shipped, told) || !slices.Equal(shipped, read) || !slices.Equal(shipped, tested) {
		t.Errorf("settings of plugin.json: %v\n of options.md: %v\n read: %v\n tested: %v", shipped, told, read, tested)
	}
	for _, name := range shipped {
		if name != "SECRET" && name != "JOIN" && name != "STORE_PASSWORD" && !strings.Contains(help, "("+name) { // these have no flag
			t.Errorf("weft serve -h does not have %s", name)
		}
		if name == "SECRET" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			env, want := maps.Clone(malformed[name].env), malformed[name].want
			if name == "LOG_LEVEL" || name == "LOG_FORMAT" || name == "METRICS" { // an error in these alone does not stop the plugin
				env["SCOPE"] = "x"
			}
			if err := checkEnvironment(t, env); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: %v\nwant %s", env, err, want)
			}
		})
	}
}

// checkEnvironment returns the error with which weft serve refuses all calls in this environment.
func checkEnvironment(t *testing.T, env map[string]string) error {
	t.Helper()
	var s settings
	testProgram(t, env).settingsFlags(pflag.NewFlagSet("serve", pflag.ContinueOnError), &s)
	s.complete()
	return s.check()
}

// TestGossipPortDefault checks the default port given in options.md and install.md.
func TestGossipPortDefault(t *testing.T) {
	for scope, want := range map[string]uint16{"": 7947, "local": 7947, "global": 7948} {
		s := settings{scope: scope}
		s.complete()
		if got, err := s.port(); got != want || err != nil {
			t.Errorf("SCOPE=%s: %d, %v, want %d", scope, got, err, want)
		}
	}
}

// TestSettingsObeyed runs two hosts with settings that differ from the defaults.
func TestSettingsObeyed(t *testing.T) {
	t.Parallel()
	one, two := netnstest.New(t), netnstest.New(t)
	begin := func(ns *netnstest.NS, env ...string) *servetest.Plugin {
		return servetest.StartIn(t, ns, t.TempDir(), append(env, "GOSSIP_PORT=7999", "UNDERLAY=lan0")...)
	}
	one.Exec("sh", "-ec", fmt.Sprintf("ip link set lo up; ip link add lan0 type veth peer name lan0 netns /proc/%d/fd/%d", os.Getpid(), two.Fd()))
	for i, ns := range []*netnstest.NS{one, two} {
		ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 192.0.2.%d/24 dev lan0; ip link set lan0 up; ip route add default via 192.0.2.9; echo 0 >/proc/sys/net/ipv4/ip_forward", i+1))
	}
	a := begin(one, "PEERS=192.0.2.2", "POOLS=10.77.0.0/16:26", "INSTANCE=lab", "FORWARD_GUARD=off", "SECRET=pass")
	b := begin(two, "PEERS=192.0.2.1", "SECRET=pass")
	swarm := begin(two, "SCOPE=global")
	if got := swarm.Must(t, "NetworkDriver.GetCapabilities", "")["Scope"]; got != "global" {
		t.Errorf("SCOPE=global: scope %v", got)
	}
	pool := fmt.Sprint(a.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local"}`)["Pool"])
	if !regexp.MustCompile(`^10\.77\.\d+\.\d+/26$`).MatchString(pool) {
		t.Errorf("POOLS=10.77.0.0/16:26: %s", pool)
	}
	for p, guard := range map[*servetest.Plugin]string{a: "[]", b: "[ipv4]"} {
		p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":{}},"IPv4Data":[{"Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}]}`)
		p.Must(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"`+netID+`","EndpointID":"`+epID+`","Interface":{"Address":"10.99.0.2/24"},"Options":{}}`)
		if got := fmt.Sprint(p.Status(t).Guard); got != guard {
			t.Errorf("instance %s: guard %s, want %s", p.Status(t).Instance, got, guard)
		}
	}
	if got := a.Status(t).Instance; got != "lab" {
		t.Errorf("INSTANCE=lab: %s", got)
	}
	for p, what := range map[*servetest.Plugin]string{a: "one", b: "two"} {
		waittest.For(t, "host "+what+" hears the other at GOSSIP_PORT=7999", func() error {
			if c := p.Status(t).Cluster; len(c.Peers) != 1 || !c.Peers[0].Unreachable.IsZero() {
				return fmt.Errorf("peers %+v, troubles %+v", c.Peers, c.Troubles)
			}
			return nil
		})
	}
	for _, args := range []string{"-Hltn", "-Hlun"} {
		if out := one.Exec("ss", args); !strings.Contains(out, "192.0.2.1:7999 ") || strings.Contains(out, ":7947 ") || strings.Contains(out, ":7948 ") {
			t.Errorf("ss %s: %s", args, out)
		}
	}
	for _, p := range []*servetest.Plugin{a, b, swarm} {
		p.Stop(t)
	}
}

// TestStoreSettings: if etcd requires certificates and a password, each STORE_… setting is needed,
// and all together are enough.
func TestStoreSettings(t *testing.T) {
	t.Parallel()
	netnstest.NeedRoot(t)
	etcd := etcdtest.Start(t, etcdtest.Config{TLS: true})
	etcd.Protect("weft", "secret", "/weft/")
	good := map[string]string{
		"STORE": etcd.Endpoints, "STORE_CA": etcd.CA, "STORE_CERT": etcd.Cert, "STORE_KEY": etcd.Key, "STORE_USER": "weft", "STORE_PASSWORD": "secret",
	}
	host := strings.TrimPrefix(etcd.Endpoints, "etcds://")
	ask := func(t *testing.T, env map[string]string) (int, string) {
		t.Helper()
		ns := netnstest.New(t)
		servetest.Forward(t, ns, host, host)
		var list []string
		for name, value := range env {
			list = append(list, name+"="+value)
		}
		p := servetest.StartIn(t, ns, t.TempDir(), list...)
		status, m := p.Call(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.44.0.0/22","Options":{"space":"blue"}}`)
		p.Stop(t)
		return status, fmt.Sprint(m["PoolID"], m["Err"])
	}
	if status, said := ask(t, good); status != 200 || !strings.HasPrefix(said, "space=blue,10.44.0.0/22") {
		t.Fatalf("with all settings: %d %s", status, said)
	}
	other := etcdtest.NewAuthority(t)
	cert, key := other.Issue(t, []string{"127.0.0.1"})
	for name, c := range map[string]struct {
		bad  map[string]string
		want string
	}{
		"STORE":              {map[string]string{"STORE": strings.Replace(etcd.Endpoints, "etcds", "etcd", 1), "STORE_CA": "", "STORE_CERT": "", "STORE_KEY": ""}, "check that it runs there, and the TLS settings"},
		"STORE_CA":           {map[string]string{"STORE_CA": other.File}, "certificate signed by unknown authority"},
		"STORE_CERT and KEY": {map[string]string{"STORE_CERT": cert, "STORE_KEY": key}, "check that it runs there, and the TLS settings"},
		"STORE_KEY":          {map[string]string{"STORE_KEY": key}, `key "` + key + `": tls: private key does not match`},
		"STORE_USER":         {map[string]string{"STORE_USER": "somebody"}, "invalid user ID or password"},
		"STORE_PASSWORD":     {map[string]string{"STORE_PASSWORD": "wrong"}, "invalid user ID or password"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := maps.Clone(good)
			maps.Copy(env, c.bad)
			status, said := ask(t, env)
			if status != 500 || !strings.Contains(said, c.want) || strings.Contains(said, "secret") || strings.Contains(said, "wrong") {
				t.Errorf("%d %s\nwant %s", status, said, c.want)
			}
		})
	}
}
