//go:build e2e

package released

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// newSite creates the LAN of the hosts of a cluster.
func newSite(tb testing.TB) *harness.LAN {
	tb.Helper()
	return harness.NewLANOf(tb, "eth0", "10.99.0.254/24", "fd99::254/64")
}

// releasedHost is a host whose state is recorded for the tests of later releases. If it has no engine, its client field
// is nil.
type releasedHost struct {
	*harness.Engine
	set      string
	state    string   // the plugin's directory
	settings []string // the plugin's settings
}

// newReleasedHost adds host n, with the plugin. Settings that the release does not know are left out.
func newReleasedHost(tb testing.TB, l *harness.LAN, set string, n int, settings ...string) releasedHost {
	tb.Helper()
	addrs := []string{fmt.Sprintf("10.99.0.%d/24", n), fmt.Sprintf("fd99::%d/64", n)}
	e := l.Host(tb, fmt.Sprintf("h%d", n), addrs, nil, func(*harness.Engine) {})
	settings = knownSettings(tb, settings...)
	e.InstallPlugin(tb, append(knownSettings(tb, "engine.source="+e.Socket()), settings...)...)
	e.WaitPlugin(tb)
	return releasedHost{e, set, e.State(tb), settings}
}

// writeSets cuts the power of the hosts at the same time, and writes each host's state to a set of files.
func writeSets(tb testing.TB, dir string, hosts ...releasedHost) {
	tb.Helper()
	for _, h := range hosts {
		to := filepath.Join(dir, h.set)
		if err := errors.Join(os.RemoveAll(to), os.MkdirAll(filepath.Join(to, "state"), 0o755)); err != nil {
			tb.Fatal(err)
		}
		files := map[string][]byte{
			"settings.txt": []byte(strings.Join(append(slices.Clone(h.settings), ""), "\n")),
			"nft.txt.gz":   gzipped(tb, h.Net(tb, "nft", "list", "ruleset")),
			"link.txt.gz":  gzipped(tb, h.Net(tb, "ip", "-d", "link")),
			"addr.txt":     []byte(h.Net(tb, "ip", "-br", "addr")),
		}
		if h.Client != nil {
			files["containers.json"], files["networks.json"] = containers(tb, h.Engine), networks(tb, h.Engine)
		}
		files["status.json"] = h.report(tb)
		for name, content := range files {
			if err := os.WriteFile(filepath.Join(to, name), content, 0o644); err != nil {
				tb.Fatal(err)
			}
		}
	}
	errs := make([]error, len(hosts))
	var all sync.WaitGroup
	for i, h := range hosts {
		all.Go(func() { errs[i] = h.PowerOff() })
	}
	all.Wait()
	for i, h := range hosts {
		h.Gone = "its state is a set now"
		_ = h.Daemon.Wait() // dockerd was killed with the machine.
		files, err := filepath.Glob(filepath.Join(h.state, "*.db"))
		if err = errors.Join(errs[i], err); err != nil || len(files) != 2 {
			tb.Fatalf("%s left %v in %s: %v", h.Name, files, h.state, err)
		}
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, h.set, "state", filepath.Base(f)), b, 0o644)
			}
			if err != nil {
				tb.Fatal(err)
			}
		}
		harness.Note("written: %s", filepath.Join(dir, h.set))
	}
}

// gzipped compresses a text with gzip, without a timestamp.
func gzipped(tb testing.TB, text string) []byte {
	tb.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write([]byte(text)); err != nil {
		tb.Fatal(err)
	}
	if err := z.Close(); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// report returns "weft status --json" with the engine's names.
func (h releasedHost) report(tb testing.TB) []byte {
	tb.Helper()
	c := h.Inside(harness.Suite.Weft, "status", "--socket", filepath.Join(h.state, "admin.sock"), "--json")
	c.Env = append(harness.HostEnv(), "DOCKER_HOST=unix://"+h.Socket())
	out, err := harness.Output(c)
	if !json.Valid([]byte(out)) { // Ignore the exit code, which also reports problems.
		tb.Fatalf("%s: status %q: %v", h.Name, out, err)
	}
	return []byte(out)
}

// containers returns the fields of the engine's containers that tests compare.
func containers(tb testing.TB, e *harness.Engine) []byte {
	tb.Helper()
	type attachment struct {
		Network  string            `json:"network"`
		Endpoint string            `json:"endpoint"`
		IP       string            `json:"ip"`
		Prefix   int               `json:"prefix"`
		IP6      string            `json:"ip6"`
		MAC      string            `json:"mac"`
		Gateway  string            `json:"gateway"`
		Options  map[string]string `json:"options"`
	}
	type container struct {
		Name      string                `json:"name"`
		Running   bool                  `json:"running"`
		Ports     any                   `json:"ports"`
		Published any                   `json:"published"`
		Networks  map[string]attachment `json:"networks"`
	}
	list := []container{}
	for id := range strings.FieldsSeq(e.Must(tb, "ps", "-aq", "--no-trunc")) {
		var x struct {
			Name            string
			State           struct{ Running bool }
			HostConfig      struct{ PortBindings any }
			NetworkSettings struct {
				Ports    any
				Networks map[string]struct {
					NetworkID, EndpointID, IPAddress, GlobalIPv6Address, MacAddress, Gateway string
					IPPrefixLen                                                              int
					DriverOpts                                                               map[string]string
				}
			}
		}
		if err := e.Get("/containers/"+id+"/json", &x); err != nil {
			tb.Fatal(err)
		}
		c := container{strings.TrimPrefix(x.Name, "/"), x.State.Running, x.HostConfig.PortBindings, x.NetworkSettings.Ports, map[string]attachment{}}
		for name, n := range x.NetworkSettings.Networks {
			c.Networks[name] = attachment{n.NetworkID, n.EndpointID, n.IPAddress, n.IPPrefixLen, n.GlobalIPv6Address, n.MacAddress, n.Gateway, n.DriverOpts}
		}
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b container) int { return strings.Compare(a.Name, b.Name) })
	return document(tb, list)
}

// networks returns the engine's networks, except the predefined ones.
func networks(tb testing.TB, e *harness.Engine) []byte {
	tb.Helper()
	type network struct {
		Name     string            `json:"name"`
		ID       string            `json:"id"`
		Driver   string            `json:"driver"`
		Scope    string            `json:"scope"`
		Internal bool              `json:"internal"`
		IPv6     bool              `json:"ipv6"`
		IPAM     any               `json:"ipam"`
		Options  map[string]string `json:"options"`
	}
	var all []struct {
		Name, ID, Driver, Scope string
		Internal, EnableIPv6    bool
		IPAM                    any
		Options                 map[string]string
	}
	if err := e.Get("/networks", &all); err != nil {
		tb.Fatal(err)
	}
	list := []network{}
	for _, n := range all {
		if !slices.Contains([]string{"bridge", "host", "none"}, n.Name) {
			list = append(list, network{n.Name, n.ID, n.Driver, n.Scope, n.Internal, n.EnableIPv6, n.IPAM, n.Options})
		}
	}
	slices.SortFunc(list, func(a, b network) int { return strings.Compare(a.Name, b.Name) })
	return document(tb, list)
}

func document(tb testing.TB, of any) []byte {
	tb.Helper()
	b, err := json.MarshalIndent(of, "", "  ")
	if err != nil {
		tb.Fatal(err)
	}
	return append(b, '\n')
}
