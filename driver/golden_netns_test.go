package driver

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	realkernel "github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/tiertest"
)

// plainParents are the cases that the short form of TestGoldenKernel leaves out. make vm runs none of them.
var plainParents = []string{"macvlan", "macvlan-address", "macvlan-private", "macvlan-internal", "macvlan-engine"}

// TestGoldenKernel compares the golden files with the kernel: it looks for each line with the tools
// that an operator would use. The short form has three of the bridges. Like TestRealKernel, it does not run in parallel.
func TestGoldenKernel(t *testing.T) {
	for _, c := range bridgeCases {
		if strings.Contains(c.options, "bridge=ovs:") {
			continue // its port is not in the kernel: TestOVSTraffic asks ovs-vsctl
		}
		if !tiertest.All() && !slices.Contains([]string{"dual", "existing", "rates"}, c.name) {
			continue
		}
		t.Run("bridge/"+c.name, func(t *testing.T) {
			netnstest.Enter(t)
			if strings.Contains(c.options, "bridge=br0") {
				self(t, "link", "add", "br0", "type", "bridge")
				self(t, "link", "set", "br0", "up")
				self(t, "addr", "add", "10.1.0.1/24", "dev", "br0")
				self(t, "addr", "add", "fd00:1::1/64", "dev", "br0", "nodad")
			}
			self(t, "link", "set", "lo", "up")
			self(t, "addr", "add", "192.0.2.7/32", "dev", "lo") // for ports bound to it
			n, err := c.network()
			if err != nil {
				t.Fatal(err)
			}
			saidByKernel(t, mode.Bridge{}, n, c.endpoints(t, n))
		})
	}
	for _, c := range parentCases {
		if !tiertest.All() && slices.Contains(plainParents, c.name) {
			continue
		}
		t.Run("parent/"+c.name, func(t *testing.T) {
			for kind, word := range map[string]string{"ipvlan": "mode=ipvlan", "vlan": "parent=eth0.10", "dummy": "mode=macvlan"} {
				if strings.Contains(c.options, word) && (kind != "dummy" || !strings.Contains(c.options, "parent=")) {
					netnstest.Needs(t, kind)
				}
			}
			netnstest.Enter(t)
			self(t, "link", "set", "lo", "up")
			self(t, "link", "add", "eth0", "mtu", "9000", "type", "veth", "peer", "name", "switch0", "mtu", "9000")
			self(t, "addr", "add", "10.1.0.10/24", "dev", "eth0")
			self(t, "addr", "add", "fd00:1::10/64", "dev", "eth0", "nodad")
			self(t, "link", "set", "eth0", "up")
			self(t, "link", "set", "switch0", "up")
			b, n, endpoints := c.wanted(t)
			saidByKernel(t, b, n, endpoints)
		})
	}
}

// saidByKernel creates a network, and then its endpoints one at a time, because they publish the same ports.
func saidByKernel(t *testing.T, b mode.Backend, n record.Network, endpoints []record.Endpoint) {
	t.Helper()
	k, err := realkernel.New(realkernel.Config{Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	// weft installs the hook only if there are chains that drop packets.
	for _, program := range []string{"iptables", "ip6tables"} {
		if _, err := asked(t, program, "-P", "FORWARD", "DROP"); err != nil {
			t.Fatal(err)
		}
	}
	lines := 0
	check := func(s datapath.State) {
		t.Helper()
		if _, err := k.Ensure(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		ask := askOnce(t)
		for line := range strings.Lines(s.String()) {
			if err := kernelSays(ask, strings.TrimSpace(line)); err != nil {
				t.Errorf("%s: %v", strings.TrimSpace(line), err)
			}
			lines++
		}
	}
	check(b.Network(n))
	for _, e := range endpoints {
		check(b.Endpoint(n, e))
		if err := k.Remove(t.Context(), b.Endpoint(n, e)); err != nil {
			t.Fatal(err)
		}
	}
	if lines == 0 {
		t.Error("nothing was looked for")
	}
}

// asked returns the output of a program.
func asked(t *testing.T, program string, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

// asker returns the output of a program.
type asker func(program string, args ...string) (string, error)

// askOnce returns an asker that runs each command only once, for a kernel that does not change meanwhile.
func askOnce(t *testing.T) asker {
	t.Helper()
	outputs := map[string]string{}
	return func(program string, args ...string) (string, error) {
		command := program + " " + strings.Join(args, " ")
		if out, ok := outputs[command]; ok {
			return out, nil
		}
		out, err := asked(t, program, args...)
		if err == nil {
			outputs[command] = out
		}
		return out, err
	}
}

// kernelSays checks that the object in a line of a golden file exists.
func kernelSays(ask asker, line string) error {
	w := strings.Fields(line)
	// after returns the word that follows another one.
	after := func(word string) string {
		if i := slices.Index(w, word); i >= 0 && i+1 < len(w) {
			return w[i+1]
		}
		return ""
	}
	family := "-4"
	if strings.Contains(line, "add fd") {
		family = "-6"
	}
	var out string
	var err error
	var words []string
	switch {
	case line == "iptables hook":
		var out6 string
		out, err = ask("iptables", "-S", "FORWARD")
		out6, _ = ask("ip6tables", "-S", "FORWARD")
		out, words = out+out6, []string{"-m comment --comment weft -j ACCEPT"}
	case w[0] == "tc":
		out, err = ask("tc", "-j", "qdisc", "show", "dev", after("dev"))
		bits, _ := strconv.Atoi(after("rate"))
		words = []string{`"tbf"`, fmt.Sprintf(`"rate":%d,"burst":%s,`, bits/8, after("burst"))}
	case w[0] == "nft" && w[2] == "chain":
		out, err = ask("nft", "-n", "list", "chain", "netdev", "weft", w[5])
		if v, e := strconv.Atoi(after("dscp")); e == nil {
			words = []string{fmt.Sprintf("ip dscp set 0x%02x", v), fmt.Sprintf("ip6 dscp set 0x%02x", v)}
		}
		if v := after("to"); v != "" {
			words = append(words, `fwd to "`+v+`"`)
		}
	case w[0] == "nft":
		out, err = ask("nft", "-n", "list", "table", w[3], "weft")
		if err == nil && !hasElement(out, w[5], w[7:len(w)-1]) {
			err = fmt.Errorf("no such element in\n%s", out)
		}
		return err
	case w[0] == "sysctl":
		name, value, _ := strings.Cut(w[1], "=")
		out, err = ask("cat", "/proc/sys/"+strings.ReplaceAll(name, ".", "/"))
		out, words = "="+out, []string{"=" + value + "\n"}
	case w[0] == "listen":
		out, err = ask("ss", "-Hnl", map[string]string{"tcp": "-t", "udp": "-u"}[w[1]])
		words = []string{strings.Replace(w[2], "[::]", "*", 1) + " "}
		if strings.Contains(out, " [::]:") {
			words = []string{w[2] + " "}
		}
	case w[0] == "link":
		name := w[2]
		if n := after("name"); n != "" {
			name = n
		}
		out, err = ask("ip", "-d", "-o", "link", "show", "dev", name)
		for _, key := range []string{"master", "mtu", "mode", "id"} {
			if v := after(key); v != "" {
				words = append(words, " "+key+" "+v+" ")
			}
		}
		if kind := after("type"); kind != "" {
			words = append(words, " "+kind+" ")
		}
		switch mac := after("address"); {
		case mac == "":
		case after("mode") == "passthru":
			// It has its parent's MAC address until the engine sets its own.
		case after("type") != "veth":
			words = append(words, " link/ether "+mac+" ")
		default: // the MAC address of the other end
			var peer string
			peer, err = ask("ip", "-o", "link", "show", "dev", after("peer"))
			out += peer
			words = append(words, " link/ether "+mac+" ")
		}
	case w[0] == "addr":
		out, err = ask("ip", "-o", "addr", "show", "dev", after("dev"))
		words = []string{" " + w[2] + " "}
	case w[0] == "bridge":
		out, err = ask("bridge", "-d", "link", "show", "dev", after("dev"))
		words = []string{" " + w[5] + " " + w[6] + " "}
	case w[0] == "route":
		out, err = ask("ip", family, "route", "show", "dev", after("dev"))
		words = []string{w[2] + " "}
		if src := after("src"); src != "" && src != "of" {
			words = append(words, "src "+src)
		}
	case w[0] == "neigh":
		out, err = ask("ip", family, "neigh", "show", "dev", after("dev"), "nud", "permanent")
		words = []string{w[2] + " "}
		if mac := after("lladdr"); mac != "of" {
			words = append(words, "lladdr "+mac)
		}
	default:
		return fmt.Errorf("nobody knows how to ask the kernel for it")
	}
	if err != nil {
		return err
	}
	for _, x := range words {
		if !strings.Contains(out, x) {
			return fmt.Errorf("not %q in\n%s", x, out)
		}
	}
	return nil
}

var punctuation = strings.NewReplacer("elements = {", "", "}", "", `"`, "")

// hasElement looks for an element in a table as nft lists it. Each family has one or two copies of
// a set, with its own order of fields, and without the address if any address matches.
func hasElement(table, set string, element []string) bool {
	element = slices.DeleteFunc(slices.Clone(element), func(w string) bool { return w == "." || w == ":" || w == "0.0.0.0/0" || w == "::/0" })
	for i, w := range element {
		w = strings.TrimSuffix(strings.TrimSuffix(w, "/32"), "/128")
		if n, ok := map[string]string{"tcp": "6", "udp": "17"}[w]; ok {
			w = n
		}
		element[i] = w
	}
	in := false
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) == 3 && f[2] == "{" {
			in = (f[0] == "set" || f[0] == "map") && strings.HasPrefix(f[1], set)
		}
		if !in {
			continue
		}
		line = punctuation.Replace(line)
		for one := range strings.SplitSeq(line, ",") {
			have := strings.Fields(one)
			if len(element) > 0 && !slices.ContainsFunc(element, func(w string) bool { return !slices.Contains(have, w) }) {
				return true
			}
		}
	}
	return false
}
