package daemon

import (
	"encoding/json"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/weftnet/weft/internal/store"
)

// malformed has, for each setting, an environment in which it is wrong, and the expected error.
// SECRET has no wrong value.
var malformed = map[string]struct {
	env  map[string]string
	want string
}{
	"LOG_LEVEL":         {map[string]string{"LOG_LEVEL": "loud"}, `LOG_LEVEL="loud": choose from trace`},
	"LOG_FORMAT":        {map[string]string{"LOG_FORMAT": "xml"}, `LOG_FORMAT="xml": choose from plain`},
	"POOLS":             {map[string]string{"POOLS": "10.0.0.0/99:24"}, `POOLS="10.0.0.0/99:24": `},
	"SCOPE":             {map[string]string{"SCOPE": "swarm"}, `SCOPE="swarm": choose local, or global`},
	"INSTANCE":          {map[string]string{"INSTANCE": "sixteen-letters-"}, `INSTANCE="sixteen-letters-": `},
	"PEERS":             {map[string]string{"PEERS": "host2:http"}, `PEERS="host2:http": `},
	"SECRET":            {},
	"JOIN":              {map[string]string{"JOIN": "00@host"}, `JOIN="…": not a token`},
	"UNDERLAY":          {map[string]string{"UNDERLAY": "10.0.0.1/24"}, `UNDERLAY="10.0.0.1/24": write the name`},
	"ENCRYPT":           {map[string]string{"ENCRYPT": "aes"}, `ENCRYPT="aes": "aes" is not a choice; valid are false, true, wireguard`},
	"GRACE":             {map[string]string{"GRACE": "10"}, `GRACE="10": "10" has no unit`},
	"HISTORY":           {map[string]string{"HISTORY": "59s"}, `HISTORY="59s": not a time`},
	"GOSSIP_PORT":       {map[string]string{"GOSSIP_PORT": "65536"}, `GOSSIP_PORT="65536": not a port`},
	"FORWARD_GUARD":     {map[string]string{"FORWARD_GUARD": "maybe"}, `FORWARD_GUARD="maybe": choose on or off`},
	"DNS_DEFAULT_ROUTE": {map[string]string{"DNS_DEFAULT_ROUTE": "1.1.1.1"}, `DNS_DEFAULT_ROUTE="1.1.1.1": choose true or false`},
	"HOST_BINDING":      {map[string]string{"HOST_BINDING": "::1"}, `HOST_BINDING="::1": write an IPv4 address`},
	"HOST_FIREWALL":     {map[string]string{"HOST_FIREWALL": "ufw"}, `HOST_FIREWALL="ufw": choose true or false`},
	"METRICS":           {map[string]string{"METRICS": "eth0:9793"}, `METRICS="eth0:9793": not an address`},
	"STORE":             {map[string]string{"STORE": "http://10.0.0.9"}, `STORE="http://10.0.0.9": want etcd://`},
	"STORE_CA":          {map[string]string{"STORE": "etcds://h", "STORE_CA": "/nowhere/ca"}, "/nowhere/ca: no such file"},
	"STORE_CERT":        {map[string]string{"STORE": "etcds://h", "STORE_CERT": "/nowhere/cert"}, `read certificate "/nowhere/cert"`},
	"STORE_KEY":         {map[string]string{"STORE": "etcds://h", "STORE_KEY": "/nowhere/key"}, `key "/nowhere/key"`},
	"STORE_USER":        {map[string]string{"STORE": "etcd://h", "STORE_USER": "weft"}, "user without password"},
	"STORE_PASSWORD":    {map[string]string{"STORE": "etcd://h", "STORE_PASSWORD": "secret"}, "password without user"},
}

// optionalSettings are the settings whose wrong values do not stop the plugin.
var optionalSettings = []string{"LOG_LEVEL", "LOG_FORMAT", "POOLS", "GRACE", "HISTORY", "FORWARD_GUARD", "DNS_DEFAULT_ROUTE", "METRICS"}

// plugin.json, docs/options.md and the program must have the same settings, and the error for a wrong setting must name
// it.
func TestEverySettingIsDocumentedAndValidated(t *testing.T) {
	var config struct{ Env []struct{ Name string } }
	b, err := os.ReadFile("../../../../plugin.json")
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
	page, err := os.ReadFile("../../../../docs/options.md")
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
	p := testProcess(nil)
	p.Env = func(name string) string {
		read = append(read, name)
		return ""
	}
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	NewSettings(p, flags)
	help := flags.FlagUsages()
	slices.Sort(read)
	tested := slices.Sorted(maps.Keys(malformed))
	if !slices.Equal(shipped, told) || !slices.Equal(shipped, read) || !slices.Equal(shipped, tested) {
		t.Errorf("settings of plugin.json: %v\n of options.md: %v\n read: %v\n tested: %v", shipped, told, read, tested)
	}
	for _, name := range shipped {
		if name != "SECRET" && name != "JOIN" && name != "STORE_PASSWORD" && !strings.Contains(help, "("+name) { // The three secrets have no flag.
			t.Errorf("weft serve -h does not have %s", name)
		}
		if name == "SECRET" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			env, want := maps.Clone(malformed[name].env), malformed[name].want
			if slices.Contains(optionalSettings, name) {
				s := settingsFrom(t, env)
				warnings := s.warnings()
				if err := s.check(); err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], want) {
					t.Errorf("%v: error %v, warnings %q\nwant only the warning %s", env, err, warnings, want)
				}
				env["SCOPE"] = "x" // An invalid SCOPE causes an error, which must list the warnings too.
			}
			if err := settingsFrom(t, env).check(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: %v\nwant %s", env, err, want)
			}
		})
	}
}

// settingsFrom returns the settings of weft serve in this environment.
func settingsFrom(t *testing.T, env map[string]string) Settings {
	t.Helper()
	s := NewSettings(testProcess(env), pflag.NewFlagSet("serve", pflag.ContinueOnError))
	s.normalize()
	s.complete()
	return *s
}

// testProcess returns a process that sees no files of the host, and only the environment variables in env.
func testProcess(env map[string]string) Process {
	return Process{Root: "/proc/nonexistent", Env: func(name string) string { return env[name] }}
}

// TestDefaultGossipPortDependsOnScope checks the default port given in options.md.
func TestDefaultGossipPortDependsOnScope(t *testing.T) {
	for scope, want := range map[string]uint16{"": 7947, "local": 7947, "global": 7948} {
		s := Settings{scope: scope}
		s.complete()
		if got, err := s.port(); got != want || err != nil {
			t.Errorf("SCOPE=%s: %d, %v, want %d", scope, got, err, want)
		}
	}
}

func TestSettingsCheckRejectsInvalidValues(t *testing.T) {
	for name, c := range map[string]struct {
		settings Settings
		want     string // want is a part of the error, or "" for no error.
	}{
		"none":              {Settings{}, ""},
		"interface":         {Settings{underlay: "eth0.10"}, ""},
		"address":           {Settings{underlay: "fd00::1"}, ""},
		"no such host":      {Settings{underlay: "0.0.0.0"}, "UNDERLAY"},
		"two interfaces":    {Settings{underlay: "eth1,192.0.2.1"}, ""},
		"trailing comma":    {Settings{underlay: "eth1,"}, ""},
		"one twice":         {Settings{underlay: "eth1,eth1"}, "eth1 is listed twice"},
		"many interfaces":   {Settings{underlay: "a,b,c,d,e"}, "at most 4"},
		"long interface":    {Settings{underlay: "an-interface-of-20ch"}, "UNDERLAY"},
		"instance":          {Settings{instance: "Two Words"}, "INSTANCE"},
		"no store":          {Settings{store: store.EtcdConfig{User: "me"}}, ""},
		"peers and a store": {Settings{peers: "host2", store: store.EtcdConfig{Endpoints: "etcd://host3"}}, "PEERS"},
		"no file":           {Settings{store: store.EtcdConfig{Endpoints: "etcds://host3", CA: "/nowhere/ca.pem"}}, "/nowhere/ca.pem"},
	} {
		c.settings.complete()
		err := c.settings.check()
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestDefaultPathsFollowTheInstanceName(t *testing.T) {
	for _, c := range []struct{ scope, instance, want, state, socket string }{
		{"local", "", "local", "/var/lib/weft", "/run/docker/plugins/weft.sock"},
		{"global", "", "global", "/var/lib/weft-global", "/run/docker/plugins/weft-global.sock"},
		{"global", "local", "local", "/var/lib/weft", "/run/docker/plugins/weft.sock"},
		{"local", "lab", "lab", "/var/lib/weft-lab", "/run/docker/plugins/weft-lab.sock"},
	} {
		s := Settings{scope: c.scope, instance: c.instance}
		s.complete()
		if s.check() != nil || s.instance != c.want || s.state != c.state || s.socket != c.socket {
			t.Errorf("%+v: %v, %s, %s, %s", c, s.check(), s.instance, s.state, s.socket)
		}
	}
}

func TestHostBindingMustBeUnicast(t *testing.T) {
	for _, address := range []string{"224.0.0.1", "255.255.255.255"} {
		if _, err := (Settings{hostBinding: address}).defaultBinding(); err == nil {
			t.Errorf("HOST_BINDING=%s is accepted", address)
		}
	}
}
