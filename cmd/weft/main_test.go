package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestCommandsValidateArgumentsAndPrintUsage(t *testing.T) {
	for _, c := range []struct {
		args      string
		code      int
		out, errs string // out and errs are substrings of the expected output.
	}{
		{"", 2, "", "Inspect:"},
		{"help", 0, "Inspect:", ""},
		{"stauts", 2, "", `unknown command "stauts" for "weft"; did you mean status`},
		{"version", 0, "weft " + release.Version + " (commit " + commit + ", go1", ""},
		{"--version", 0, "weft " + release.Version + " (commit " + commit + ", go1", ""},
		{"version --json", 0, `{"Version":"` + release.Version + `","Commit":"` + commit + `","Go":"go1`, ""},
		{"version -json", 2, "", "-json"},
		{"version now", 2, "", "version now: wrong number of arguments; write weft version"},
		{"network update lan host_access=false", 2, "", "write -o host_access=false"},
		{"version --yaml", 2, "", "yaml"},
		{"status neighbors", 2, "", "choose from networks, endpoints, pools, peers"},
		{"status -jsno", 2, "", "-jsno"},
		{"status -watch", 2, "", "-watch: a long flag needs two dashes; write --watch"},
		{"serve -state x", 2, "", "-state: a long flag needs two dashes; write --state"},
		{"status -socket=x", 2, "", "write --socket"},
		{"install -dry-run", 2, "", "write --dry-run"},
		{"status -h", 0, "--socket", ""},
		{"serve -h", 0, "--pools", ""},
		{"address", 2, "", "Reserve an address for a container name"},
		{"cluster", 2, "", "Forget a host that will not return"},
		{"network", 2, "", "Create a network on the LAN"},
		{"secret", 2, "", "the password is read from standard input"},
		{"address unpin web", 2, "", "write weft address pin --undo"},
		{"address keep web", 2, "", "address keep: unknown; choose from forget, history"},
		{"policy keep", 2, "", "choose from forget, groups, init, set, show, suggest, test, try\n"},
		{"cluster keep", 2, "", "new-id, ps, token\n"},
		{"address reserve web", 2, "", "write weft address reserve NAME ADDRESS [MAC]"},
		{"address release", 2, "", "an address, or --stranded"},
		{"address takeover", 2, "", "write weft address takeover HOST"},
		{"cluster forget", 2, "", "write weft cluster forget HOST"},
		{"expose", 2, "", "write weft expose NETWORK ADDRESS..."},
		{"expose blue", 2, "", "an address, or --remove; write weft expose blue 10.168.137.1"},
		{"expose blue 10.44.9.1 --remove", 2, "", "an address, or --remove"},
		{"expose blue 10.44.9", 2, "", "10.44.9: not an address"},
		{"address release --stranded 10.0.0.1", 2, "", "an address, or --stranded"},
		{"address release here", 2, "", `"here"`},
		{"network rm lan", 2, "", "type docker network rm lan"},
		{"install weft.tar.gz", 2, "", "type tar -xzf weft.tar.gz, then"},
		{"secret change", 2, "", "add, prune, remove, use"},
		{"policy", 2, "", "Show who may talk to whom"},
		{"policy test web", 2, "", "write weft policy test FROM TO [PROTOCOL [PORT]]"},
		{"policy test web db http", 2, "", "http: not a protocol; choose from tcp, udp, sctp, icmp"},
		{"policy set blue /no/such/file", 2, "", "no such file"},
		{"policy set blue /dev/null", 2, "", "/dev/null: the policy is empty"},
		{"serve now", 2, "", "serve now"},
	} {
		code, out, errs := weft(t, strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(out, c.out) || !strings.Contains(errs, c.errs) || c.out == "" && out != "" {
			t.Errorf("weft %s: exit %d, out %q, errors %q; want %d, %q, %q", c.args, code, out, errs, c.code, c.out, c.errs)
		}
	}
}

// serveStatus starts a fake plugin that serves a status document on an admin socket.
func serveStatus(t *testing.T, socket string, doc hoststatus.Host) {
	t.Helper()
	l, err := plugin.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- admin.Serve(ctx, l, map[string]admin.Call{admin.PathStatus: func(context.Context, []byte) (any, error) { return doc, nil }}, log)
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

var at = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// exampleStatus returns the status of a plugin with a network, an endpoint, and a repair that failed.
func exampleStatus() hoststatus.Host {
	h := hoststatus.Empty()
	h.Version, h.Phase = "1.0", hoststatus.Serving
	id := strings.Repeat("ab", 32)
	h.Networks = []status.Network{{ID: id, Mode: "bridge", Link: "wfababababab", Created: at}}
	h.Endpoints = []status.Endpoint{{ID: "cd" + id, Network: id, Link: "wfv1", State: "up", Created: at}}
	h.Pools = []poolstatus.Pool{{ID: "x", Space: "weft-local", Pool: "10.1.0.0/24", Size: "254"}}
	h.Drift = status.Drift{Checked: at, Error: "bridge wfx: busy", Repaired: []string{"made bridge wfababababab"}, RepairedAt: at}
	return h
}

// Two hosts with the same ID undo each other's changes, so every host that notices reports an error.
func TestStatusFailsIfTwoHostsShareAnID(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	doc := hoststatus.Host{Version: "1.0", Phase: "serving", Now: at.Add(3 * time.Minute)}
	doc.Cluster.Warnings = []cluster.Warning{{Peer: "hosts a at 192.0.2.1 and a at 192.0.2.2", Reason: "they have one ID", Since: at}}
	serveStatus(t, socket, doc)
	if code, out, errs := weft(t, "status", "--socket", socket); code != 0 || !strings.Contains(out, "a at 192.0.2.2") {
		t.Errorf("another trouble: exit %d, %s%s", code, out, errs)
	}
	socket += "2"
	doc.Cluster.Warnings[0].Duplicate = true
	serveStatus(t, socket, doc)
	code, out, errs := weft(t, "status", "--socket", socket)
	if code != 1 || !strings.Contains(out, "a at 192.0.2.2") || !strings.Contains(errs, "two hosts have one ID") {
		t.Errorf("duplicates: exit %d, %s%s", code, out, errs)
	}
}

// `weft status` prints the requested sections, and reports problems in its exit code.
func TestStatusPrintsRequestedSections(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	h := exampleStatus()
	serveStatus(t, socket, h)
	h.Now = at.Add(3 * time.Minute)
	for _, words := range []string{"", "networks", "endpoints networks", "pools"} {
		var want strings.Builder
		if err := h.Print(&want, hoststatus.Form{Sections: strings.Fields(words)}); err != nil {
			t.Fatal(err)
		}
		code, out, errs := weft(t, append([]string{"status", "--socket", socket}, strings.Fields(words)...)...)
		if diff := cmp.Diff(want.String(), out); code != 1 || !strings.Contains(errs, "not everything could be repaired: bridge wfx: busy") || diff != "" {
			t.Errorf("status %s: exit %d, %s(-want +got):\n%s", words, code, errs, diff)
		}
	}
}

func TestStatusShowsWhyThePluginFailed(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	serveStatus(t, socket, hoststatus.Host{Version: "1.0", Phase: "failed", Error: "open store weft.db: damaged"})
	code, out, _ := weft(t, "status", "networks", "--socket", socket)
	if want := "weft 1.0: failed\nopen store weft.db: damaged\n"; code != 1 || out != want {
		t.Errorf("exit %d, got %q, want %q", code, out, want)
	}
}

func TestStatusJSONPrintsWholeEscapedDocument(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	doc := exampleStatus()
	doc.Networks[0].Link = "x\u009b31m"
	serveStatus(t, socket, doc)
	code, out, errs := weft(t, "status", "--json", "--socket", socket)
	if code != 1 || strings.Contains(out, "\u009b") { // The exit code is 1 because the example has a failed repair.
		t.Fatalf("exit %d, %s", code, errs)
	}
	var got hoststatus.Host
	if err := json.Unmarshal([]byte(out), &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(doc.Networks, got.Networks, cmpopts.EquateComparable(netip.Prefix{}, netip.Addr{})); diff != "" {
		t.Errorf("networks (-want +got):\n%s", diff)
	}
	var keys map[string]any
	if err := json.Unmarshal([]byte(out), &keys); err != nil {
		t.Fatal(err)
	}
	// --json prints the whole document, whichever sections are named.
	for _, more := range [][]string{{"networks"}, {"pools", "peers"}, {"endpoints", "-o", "json"}} {
		if _, with, _ := weft(t, append([]string{"status", "--json", "--socket", socket}, more...)...); with != out {
			t.Errorf("status --json %s (-without +with):\n%s", more, cmp.Diff(out, with))
		}
	}
	for _, k := range []string{"version", "commit", "phase", "networks", "endpoints", "pools", "drift"} {
		if _, ok := keys[k]; !ok {
			t.Errorf("no %q in the document:\n%s", k, out)
		}
	}
}

func TestStatusPointsToStoppedDocker(t *testing.T) {
	p := testProgram(t, map[string]string{"DOCKER_HOST": "unix://" + filepath.Join(t.TempDir(), "missing.sock")})
	p.superuser = true
	if code, _, errs := runProgram(t, p, "status"); code != 1 || !strings.Contains(errs, "is Docker running?") {
		t.Errorf("exit %d, %q", code, errs)
	}
}

func TestStatusFindsPlugins(t *testing.T) {
	p := testProgram(t, nil)
	p.superuser = true
	p.root = t.TempDir()
	root, state := p.hostPath(defaultDataRoot), filepath.Join(t.TempDir(), "state")
	code, _, errs := runProgram(t, p, "status")
	if code != 1 || !strings.Contains(errs, "no plugin found") || strings.Count(errs, "\n") != 1 {
		t.Errorf("none: exit %d, %q", code, errs)
	}
	// The paths are as long as Docker's plugin paths, which do not fit into a socket address.
	for _, c := range []string{"a", "b"} {
		dir := filepath.Join(root, "plugins", strings.Repeat(c, 64), "propagated-mount")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		short := filepath.Join(t.TempDir(), "s")
		serveStatus(t, short, hoststatus.Host{Version: c, Phase: "recovering"})
		if err := os.Rename(short, filepath.Join(dir, daemon.AdminSocket)); err != nil {
			t.Fatal(err)
		}
	}
	code, out, errs := runProgram(t, p, "status")
	if code != 0 || !strings.Contains(out, "weft a: recovering\n\n") || !strings.Contains(out, "weft b: recovering\n") ||
		strings.Count(out, daemon.AdminSocket+":\n") != 2 {
		t.Errorf("two: exit %d, %s got:\n%s", code, errs, out)
	}
	if code, _, errs := runProgram(t, p, "logs", "--instance", "local"); code != 2 || strings.Count(errs, daemon.AdminSocket) != 2 {
		t.Errorf("two of one instance: exit %d, %s", code, errs)
	}
	// The titles show each plugin's name in the engine and its instance, instead of its ID.
	for c, instance := range map[string]string{"a": "", "b": "global"} {
		dir := filepath.Join(root, "plugins", strings.Repeat(c, 64))
		if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{"plugin":{"Name":"weft-`+c+`:latest"}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		socket := filepath.Join(dir, "propagated-mount", daemon.AdminSocket)
		if err := os.Remove(socket); err != nil {
			t.Fatal(err)
		}
		short := filepath.Join(t.TempDir(), "s")
		serveStatus(t, short, hoststatus.Host{Version: c, Phase: "recovering", Instance: instance})
		if err := os.Rename(short, socket); err != nil {
			t.Fatal(err)
		}
	}
	code, out, errs = runProgram(t, p, "status")
	if code != 0 || !strings.HasPrefix(out, "weft-a:latest:\nweft a: recovering\n\nweft-b:latest, instance global:\n") {
		t.Errorf("two with names: exit %d, %s got:\n%s", code, errs, out)
	}
	for flags, want := range map[string]string{
		"--instance global": "weft b, instance global: recovering\n", "--instance local": "weft a: recovering\n", "--instance lab": "",
		"--instance weft-b": "weft b, instance global: recovering\n", "--instance weft-a:latest": "weft a: recovering\n",
	} {
		code, out, errs = runProgram(t, p, append([]string{"status"}, strings.Fields(flags)...)...)
		const unknown = "--instance lab: no such plugin on this host, or more than one; choose from local, global\n"
		if out != want || want == "" && (code != 2 || !strings.Contains(errs, unknown)) {
			t.Errorf("status %s: exit %d, %s got:\n%s", flags, code, errs, out)
		}
	}
	for _, command := range []string{"logs", "address release --stranded", "network forget x", "policy show n", "expose n --remove", "test", "cluster token"} {
		code, _, errs := runProgram(t, p, strings.Fields(command)...)
		if code != 1 || errs != "weft: there are several plugins; choose one with --instance: local, global\n" {
			t.Errorf("%s: exit %d, %s", command, code, errs)
		}
		code, _, errs = runProgram(t, p, append(strings.Fields(command), "--instance", "lab")...)
		if code != 2 || !strings.Contains(errs, "choose from local, global") {
			t.Errorf("%s --instance lab: exit %d, %s", command, code, errs)
		}
	}
	code, out, errs = runProgram(t, p, "status", "--json")
	var docs []hoststatus.Host
	if err := json.Unmarshal([]byte(out), &docs); code != 0 || err != nil || len(docs) != 2 || docs[1].Version != "b" {
		t.Errorf("two as JSON: exit %d, %s %v got:\n%s", code, errs, err, out)
	}
	t.Run("a socket of another user", func(t *testing.T) {
		netnstest.NeedRoot(t)
		forged := filepath.Join(root, "plugins", strings.Repeat("a", 64), "propagated-mount", daemon.AdminSocket)
		if err := os.Chown(forged, 12345, -1); err != nil {
			t.Fatal(err)
		}
		code, out, errs := runProgram(t, p, "status")
		onlyB := !strings.Contains(out, "weft a") && strings.Contains(out, "weft b, instance global: recovering\n")
		if code != 0 || !onlyB || !strings.Contains(errs, "aaa/propagated-mount/"+daemon.AdminSocket+" is skipped") {
			t.Errorf("exit %d, %s got:\n%s", code, errs, out)
		}
	})
	// Two paths to the same directory count as one plugin.
	link, config := filepath.Join(t.TempDir(), "link"), p.hostPath("/etc/docker/daemon.json")
	if err := errors.Join(os.Symlink(root, link), os.MkdirAll(filepath.Dir(config), 0o700)); err != nil {
		t.Fatal(err)
	}
	for dataRoot, want := range map[string]int{link: 1, t.TempDir(): 2} {
		if err := os.WriteFile(config, fmt.Appendf(nil, `{"data-root":%q}`, dataRoot), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := p.dataRoots(t.Context()); len(got) != want {
			t.Errorf("data-root %s: %q, want %d directories", dataRoot, got, want)
		}
	}
	// With --state, the command looks only in that directory.
	code, out, errs = runProgram(t, p, "status", "--state", state)
	if code != 1 || out != "" || !strings.Contains(errs, filepath.Join(state, daemon.AdminSocket)) || strings.Count(errs, "\n") != 1 {
		t.Errorf("nobody there: exit %d, %q, %q", code, out, errs)
	}
	serveStatus(t, filepath.Join(state, daemon.AdminSocket), hoststatus.Host{Version: "own", Phase: "recovering"})
	code, out, errs = runProgram(t, p, "status", "--state", state)
	if want := "weft own: recovering\n"; code != 0 || out != want {
		t.Errorf("beside the state: exit %d, %s got %q, want %q", code, errs, out, want)
	}
	code, _, errs = runProgram(t, p, "status", "--socket", filepath.Join(state, "gone.sock"))
	if code != 1 || strings.Count(errs, "\n") != 1 || !strings.Contains(errs, "gone.sock") {
		t.Errorf("unreachable: exit %d, %q", code, errs)
	}
}
