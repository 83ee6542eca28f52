//go:build e2e

package parity

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// At returns a command that runs in the network namespace of the named machine or container and, for a container, in
// its file system.
func (w *World) At(who string, args ...string) *exec.Cmd {
	switch who {
	case "host":
		return w.Engine.InNet(args...)
	case "client":
		return w.Engine.LAN.Client.InNet(args...)
	}
	if m := w.Stations[who]; m != nil {
		return m.InNet(args...)
	}
	if args[0] == harness.Suite.Probe {
		args[0] = "/probe"
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.Engine.Enter(w.PIDs[who], args...)
}

// Target turns "gw.net:80", "host6:80", "name/beta:80" or a literal into a dial address.
func (w *World) Target(to string) (string, error) {
	if name, ok := strings.CutPrefix(to, "name/"); ok {
		return name, nil
	}
	i := strings.LastIndex(to, ":")
	w.mu.Lock()
	a, ok := w.Address[to[:i]]
	w.mu.Unlock()
	if !ok {
		return "", fmt.Errorf("nothing is called %s", to[:i])
	}
	return net.JoinHostPort(a, to[i+1:]), nil
}

// DialFrom connects and returns the client's address as the server saw it, or the reason why no reply came.
func (w *World) DialFrom(from, proto, to string, flags ...string) string {
	t, err := w.Target(to)
	if err != nil {
		return err.Error()
	}
	// A dropped packet costs the whole timeout. Callers that expect a reply pass -wait, or use RetryProbe.
	args := slices.Concat([]string{harness.Suite.Probe, "dial", "-timeout", "1500ms"}, flags, []string{proto, t})
	out, err := harness.Output(w.At(from, args...))
	if err != nil {
		return err.Error()
	}
	var a struct{ Name, Src, Err string }
	if err := json.Unmarshal([]byte(out), &a); err != nil {
		return err.Error()
	}
	if a.Err != "" {
		return a.Err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.Symbol[a.Src]; ok {
		a.Src = s
	}
	if n, ok := w.Names[a.Name]; ok {
		a.Name = n
	}
	return a.Name + " sees " + a.Src
}

// Dial returns a check that connects from a machine or container to a probe server.
func Dial(from, proto, to string, flags ...string) func(*World) string {
	return func(w *World) string { return w.DialFrom(from, proto, to, flags...) }
}

// Unknown looks up a name that the engine does not know. A timeout counts as "no such name", because engine 20 sends no
// response if its upstream DNS server sends none.
func Unknown(from, name string) func(*World) string {
	return func(w *World) string {
		a := w.DialFrom(from, "tcp", "name/"+name+":80")
		if a == "timeout" {
			return "no such name"
		}
		return a
	}
}

// Ping sends one echo request.
func Ping(from, to string) func(*World) string {
	return func(w *World) string {
		t, err := w.Target(to + ":0")
		if err != nil {
			return err.Error()
		}
		addr := netip.MustParseAddrPort(t).Addr().String()
		if _, err := harness.Output(w.At(from, "busybox", "ping", "-c", "1", "-W", "1", addr)); err != nil {
			return "no answer"
		}
		return "answer"
	}
}

// Fact returns a check that applies f to the interfaces of a container.
func Fact(container string, f func(w *World, ifs []harness.Iface) string) func(*World) string {
	return func(w *World) string {
		out, err := harness.Output(w.At(container, harness.Suite.Probe, "facts"))
		if err != nil {
			return err.Error()
		}
		ifs, err := harness.ParseFacts(out)
		if err != nil {
			return err.Error()
		}
		return f(w, ifs)
	}
}

// Routes returns the routes of all interfaces, with names for addresses.
func Routes(w *World, ifs []harness.Iface) string {
	var all []string
	for _, i := range ifs {
		for _, r := range i.Routes {
			w.mu.Lock()
			words := strings.Fields(r)
			for k, x := range words {
				if s, ok := w.Symbol[x]; ok {
					words[k] = s
				}
			}
			w.mu.Unlock()
			all = append(all, strings.Join(words, " ")+" dev "+i.Name)
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// Destinations returns the routes of all interfaces without the interface names, which the engine chooses when a
// network is connected again.
func Destinations(w *World, ifs []harness.Iface) string {
	for i := range ifs {
		ifs[i].Name = "*"
	}
	return strings.ReplaceAll(Routes(w, ifs), " dev *", "")
}
