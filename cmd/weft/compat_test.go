package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	engineipam "github.com/docker/go-plugins-helpers/ipam"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/metrics"
	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/report/ps"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/compattest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

// Stored records must keep the fields of earlier releases: see [compattest.Stored]. The packages that own the other
// records have similar tests.
func TestCompatibleRecordsKeepReleasedFields(t *testing.T) {
	for kind, v := range map[string]any{
		"network": record.Network{}, "endpoint": record.Endpoint{}, "history": history.Tenure{}, "ipam/lease": leases.Record{},
		"identity file": ipam.HostIdentity{},
		"host/machine":  daemon.MachineRecord{}, "published": record.SavedPorts{}, "instance lock": daemon.LockClaim{},
		"kept-ports":        record.RemovedNetworkPorts{},
		"etcd overlay/part": cluster.Advertisement{},
	} {
		compattest.Stored(t, kind, v)
	}
}

// TestCompatibleCommandsKeepReleasedFlags checks the commands, their numbers of arguments, and their flags.
func TestCompatibleCommandsKeepReleasedFlags(t *testing.T) {
	root := testProgram(t, nil).commands()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	var commands, flags []string
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		commands = append(commands, c.CommandPath())
		for n := range 4 {
			if words := slices.Repeat([]string{"x"}, n+1); !c.HasSubCommands() && c.ValidateArgs(words) == nil {
				commands = append(commands, c.CommandPath()+" "+strings.Join(words, " "))
			}
		}
		c.InheritedFlags() // The call adds the parent commands' flags to c.Flags.
		c.Flags().VisitAll(func(f *pflag.Flag) {
			flags = append(flags, fmt.Sprintf("%s --%s: %s", c.CommandPath(), f.Name, f.Value.Type()))
			if f.Shorthand != "" {
				flags = append(flags, fmt.Sprintf("%s -%s: --%s", c.CommandPath(), f.Shorthand, f.Name))
			}
		})
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(root)
	compattest.Used(t, "command", commands)
	compattest.Used(t, "flag", flags)
}

// The commands run without a plugin and without Docker, so exit code 1 means that their arguments were accepted.
func TestCompatibleCommandsKeepReleasedExitCodes(t *testing.T) {
	for _, item := range compattest.Items(t, "exit code") {
		line, want, _ := strings.Cut(item, ": ")
		code, out, errs := weft(t, strings.Fields(line)[1:]...)
		if fmt.Sprint(code) != want {
			t.Errorf("%s: exit code %d, a release has %s: %s%s", line, code, want, out, errs)
		}
	}
}

// TestCompatibleJSONKeepsReleasedFields checks the output of --json.
func TestCompatibleJSONKeepsReleasedFields(t *testing.T) {
	for kind, v := range map[string]any{
		"status --json": hoststatus.Host{}, "ps --json": []ps.Container{}, "address history --json": []history.Tenure{},
		"policy show --json": policyDocument{}, "policy test --json": matrix.Answer{},
		"explain --json": explain.Answer{}, "ping --json": []explain.Layer{}, "doctor --json": doctor.Document{},
	} {
		compattest.Used(t, kind, compattest.Fields(t, v))
	}
	_, out, _ := weft(t, "version", "--json")
	var version map[string]string
	if err := json.Unmarshal([]byte(out), &version); err != nil {
		t.Fatal(err)
	}
	var fields []string
	for name := range version {
		fields = append(fields, name+": string")
	}
	compattest.Used(t, "version --json", fields)
}

// The codes of findings must stay, because alerts and scripts use them.
func TestCompatibleFindingsKeepReleasedCodes(t *testing.T) {
	var found, explained []string
	for _, k := range health.Kinds() {
		found = append(found, string(k.Code))
	}
	source, err := os.ReadFile("../../cmd/weft/internal/inspect/explain/answer.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`health\.Code = "(.+)"`).FindAllSubmatch(source, -1) {
		explained = append(explained, string(m[1]))
	}
	compattest.Used(t, "code", found)
	compattest.Used(t, "code of explain", explained)
}

// Metrics must keep their names and labels, and the values of the labels that have a fixed set of values.
func TestCompatibleMetricsKeepReleasedNamesAndLabels(t *testing.T) {
	var h hoststatus.Host
	fill(t, reflect.ValueOf(&h).Elem())
	h.Endpoints[0].State = "up"
	h.RefusedTotal = map[string]uint64{h.Networks[0].ID: 1}
	m := metrics.New(metrics.Config{
		Watch: hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) { return h, nil }, func(each func(string, datapath.Traffic)) error {
			each(h.Endpoints[0].Link, datapath.Traffic{})
			return nil
		}),
		Restarts:           func() map[string]int { return map[string]int{"repair": 1} },
		RefusedConnections: func() map[string]uint64 { return map[string]uint64{h.Networks[0].ID: 1} },
	})
	m.Call("NetworkDriver.Join", time.Second, nil)
	m.Call("NetworkDriver.Join", time.Second, errReported)
	w := httptest.NewRecorder()
	m.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil))
	var have []string
	kind := ""
	for line := range strings.Lines(w.Body.String()) {
		if f := strings.Fields(line); f[1] == "TYPE" {
			kind = f[3]
			have = append(have, f[2]+": "+kind)
			continue
		}
		name, rest, _ := strings.Cut(line, "{")
		for _, label := range regexp.MustCompile(`(?:state|kind|result)="\w+"|\w+=`).FindAllString(rest, -1) {
			have = append(have, fmt.Sprintf("%s{%s}: %s", name, strings.TrimSuffix(label, "="), kind))
		}
	}
	slices.Sort(have)
	compattest.Used(t, "metric", slices.DeleteFunc(slices.Compact(have), func(s string) bool { return !strings.HasPrefix(s, "weft_") }))
}

// TestCompatibleOptionsOfReleasesStillParse parses options of networks, endpoints and pools. Each item ends with the modes that accept it.
func TestCompatibleOptionsOfReleasesStillParse(t *testing.T) {
	all := []string{record.ModeBridge, record.ModeMacvlan, record.ModeIPvlan, record.ModeOverlay, record.ModeRouted}
	try := func(kind string, parse func(mode, name, value string) error) {
		for _, item := range compattest.Items(t, kind) {
			before, after, _ := strings.CutLast(item, ": ")
			name, value, _ := strings.Cut(before, "=")
			for mode := range strings.SplitSeq(after, ", ") {
				if err := parse(mode, name, value); err != nil {
					t.Errorf("%s %s: a release has it in mode %s; now: %v", kind, before, mode, err)
				}
			}
		}
	}
	try("network option", func(mode, name, value string) error {
		n, err := record.ParseNetworkOptions(map[string]any{plugin.OptionGeneric: map[string]any{"mode": mode, name: value}}, all, record.ModeBridge)
		if err == nil && n.Mode != mode {
			err = fmt.Errorf("the mode is %s", n.Mode)
		}
		return err
	})
	try("endpoint option", func(mode, name, value string) error {
		o, err := record.ParseEndpointOptions(mode, map[string]any{name: value})
		if err == nil {
			_, err = options.ParseDHCPOptions(o.DHCPOptions)
		}
		return err
	})
	for _, item := range compattest.Items(t, "ipam option") {
		raw := map[string]string{}
		for o := range strings.FieldsSeq(item) {
			name, value, _ := strings.Cut(o, "=")
			raw[name] = value
		}
		_, err := options.ParseRequest(engineipam.RequestPoolRequest{AddressSpace: "weft-local", Pool: "192.168.1.0/24", Options: raw}, "host1")
		if err != nil {
			t.Errorf("ipam option %s: a release has it; now: %v", item, err)
		}
	}
}

// TestCompatibleSettingsOfReleasesAreAccepted checks the managed plugin's settings and their values.
func TestCompatibleSettingsOfReleasesAreAccepted(t *testing.T) {
	type item struct {
		Name     string
		Settable []string
	}
	var config struct{ Env, Mounts []item }
	b, err := os.ReadFile("../../plugin.json")
	if err == nil {
		err = json.Unmarshal(b, &config)
	}
	if err != nil {
		t.Fatal(err)
	}
	var settable []string
	for _, i := range slices.Concat(config.Env, config.Mounts) {
		for _, what := range i.Settable {
			settable = append(settable, i.Name+": "+what)
		}
	}
	compattest.Used(t, "plugin setting", settable)
	for _, item := range compattest.Items(t, "value") {
		name, value, _ := strings.Cut(item, "=")
		wrong := "GOSSIP_PORT" // An invalid GOSSIP_PORT stops the plugin, which then lists all invalid settings.
		if name == wrong {
			wrong = "ENCRYPT"
		}
		env := map[string]string{name: value, wrong: "x"}
		process := daemon.Process{Root: noRoot, Env: func(name string) string { return env[name] }}
		said := fmt.Sprint(daemon.NewSettings(process, pflag.NewFlagSet("serve", pflag.ContinueOnError)).Validate())
		if !strings.Contains(said, wrong+"=") || strings.Contains(said, name+"=") {
			t.Errorf("%s: a release accepts it; now: %s", item, said)
		}
	}
}

// TestCompatibleHTTPPathsOfReleasesAreServed checks the URL paths of the admin socket, the status page and the metrics.
func TestCompatibleHTTPPathsOfReleasesAreServed(t *testing.T) {
	t.Parallel()
	ns := netnstest.Enter(t)
	ns.Exec("ip", "link", "set", "lo", "up")
	p := servetest.StartHere(t, "--metrics", ":9793")
	p.Must(t, "NetworkDriver.Leave", leaveNothing)
	socket := awaitAdminSocket(t, p)
	awaitMetrics(t, ns, "weft_serving")
	for _, path := range compattest.Items(t, "admin route") { // An upgrade reads these from another version.
		if err := admin.Get(t.Context(), socket, path, new(any)); err != nil {
			t.Errorf("admin route %s: a release has it; now: %v", path, err)
		}
	}
	for _, path := range compattest.Items(t, "page route") {
		if out, err := httpGet(ns, metricsServer+path); err != nil {
			t.Errorf("page route %s: a release has it; now: %v %s", path, err, out)
		}
	}
	p.Stop(t)
}
