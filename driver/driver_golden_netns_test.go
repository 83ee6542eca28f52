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
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// plainParents are the cases that TestGoldenFilesMatchRealKernel skips unless the whole test suite runs. make vm runs none of them.
var plainParents = []string{"macvlan", "macvlan-address", "macvlan-private", "macvlan-internal", "macvlan-engine"}

// TestGoldenFilesMatchRealKernel compares the golden files with the kernel: it looks for each line with the tools that
// an operator would use. Unless the whole test suite runs, it checks only three of the bridges. Like
// TestBridgeLifeCycleSurvivesRestartsOnRealKernel, it does not run in parallel.
func TestGoldenFilesMatchRealKernel(t *testing.T) {
	for _, c := range bridgeCases {
		if strings.Contains(c.options, "bridge=ovs:") {
			continue // An Open vSwitch port is not in the kernel; TestOVSAppliesVLANsAndRatesAcrossRestarts checks it with ovs-vsctl.
		}
		if !tiertest.All(t) && !slices.Contains([]string{"dual", "existing", "rates"}, c.name) {
			continue
		}
		t.Run("bridge/"+c.name, func(t *testing.T) {
			netnstest.Enter(t)
			if strings.Contains(c.options, "bridge=br0") {
				runIP(t, "link", "add", "br0", "type", "bridge")
				runIP(t, "link", "set", "br0", "up")
				runIP(t, "addr", "add", "10.1.0.1/24", "dev", "br0")
				runIP(t, "addr", "add", "fd00:1::1/64", "dev", "br0", "nodad")
			}
			runIP(t, "link", "set", "lo", "up")
			runIP(t, "addr", "add", "192.0.2.7/32", "dev", "lo") // Some cases publish ports at this address.
			n, err := c.network()
			if err != nil {
				t.Fatal(err)
			}
			checkKernelObjects(t, mode.Bridge{}, n, c.endpoints(t, n))
		})
	}
	for _, c := range parentCases {
		if !tiertest.All(t) && slices.Contains(plainParents, c.name) {
			continue
		}
		t.Run("parent/"+c.name, func(t *testing.T) {
			for kind, word := range map[string]string{"ipvlan": "mode=ipvlan", "vlan": "parent=eth0.10", "dummy": "mode=macvlan"} {
				if strings.Contains(c.options, word) && (kind != "dummy" || !strings.Contains(c.options, "parent=")) {
					netnstest.Needs(t, kind)
				}
			}
			netnstest.Enter(t)
			runIP(t, "link", "set", "lo", "up")
			runIP(t, "link", "add", "eth0", "mtu", "9000", "type", "veth", "peer", "name", "switch0", "mtu", "9000")
			runIP(t, "addr", "add", "10.1.0.10/24", "dev", "eth0")
			runIP(t, "addr", "add", "fd00:1::10/64", "dev", "eth0", "nodad")
			runIP(t, "link", "set", "eth0", "up")
			runIP(t, "link", "set", "switch0", "up")
			b, n, endpoints := c.wanted(t)
			checkKernelObjects(t, b, n, endpoints)
		})
	}
}

// checkKernelObjects creates a network and its endpoints, and checks that the kernel has their objects. The endpoints are
// created one at a time, because they publish the same ports.
func checkKernelObjects(t *testing.T, b mode.Backend, n record.Network, endpoints []record.Endpoint) {
	t.Helper()
	k, err := realkernel.New(realkernel.Config{Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	// weft installs its FORWARD hook only if there are chains that drop packets.
	for _, program := range []string{"iptables", "ip6tables"} {
		if _, err := commandOutput(t, program, "-P", "FORWARD", "DROP"); err != nil {
			t.Fatal(err)
		}
	}
	lines := 0
	check := func(s datapath.State) {
		t.Helper()
		if _, err := k.Ensure(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		run := cachingRunner(t)
		for line := range strings.Lines(s.String()) {
			if err := checkGoldenLine(run, strings.TrimSpace(line)); err != nil {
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

// commandOutput runs a program and returns its output.
func commandOutput(t *testing.T, program string, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

// commandRunner runs a program and returns its output.
type commandRunner func(program string, args ...string) (string, error)

// cachingRunner returns a commandRunner that runs each command only once, for a kernel that does not change meanwhile.
func cachingRunner(t *testing.T) commandRunner {
	t.Helper()
	outputs := map[string]string{}
	return func(program string, args ...string) (string, error) {
		command := program + " " + strings.Join(args, " ")
		if out, ok := outputs[command]; ok {
			return out, nil
		}
		out, err := commandOutput(t, program, args...)
		if err == nil {
			outputs[command] = out
		}
		return out, err
	}
}

// checkGoldenLine checks that the object in a line of a golden file exists.
func checkGoldenLine(run commandRunner, line string) error {
	w := strings.Fields(line)
	// This helper returns the word of the line that follows the given word.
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
		out, err = run("iptables", "-S", "FORWARD")
		out6, _ = run("ip6tables", "-S", "FORWARD")
		out, words = out+out6, []string{"-m comment --comment weft -j ACCEPT"}
	case w[0] == "tc":
		out, err = run("tc", "-j", "qdisc", "show", "dev", after("dev"))
		bits, _ := strconv.Atoi(after("rate"))
		words = []string{`"tbf"`, fmt.Sprintf(`"rate":%d,"burst":%s,`, bits/8, after("burst"))}
	case w[0] == "nft" && w[2] == "chain":
		out, err = run("nft", "-n", "list", "chain", "netdev", "weft", w[5])
		if v, e := strconv.Atoi(after("dscp")); e == nil {
			words = []string{fmt.Sprintf("ip dscp set 0x%02x", v), fmt.Sprintf("ip6 dscp set 0x%02x", v)}
		}
		if v := after("to"); v != "" {
			words = append(words, `fwd to "`+v+`"`)
		}
	case w[0] == "nft" && w[2] == "map":
		_, err = run("nft", "list", "map", "netdev", "weft", w[5])
	case w[0] == "nft" && w[2] == "rule":
		out, err = run("nft", "-n", "list", "chain", "netdev", "weft", w[5])
		words = []string{"fwd to ether daddr map " + after("map")}
	case w[0] == "nft":
		out, err = run("nft", "-n", "list", "table", w[3], "weft")
		if err == nil && !hasElement(out, w[5], w[7:len(w)-1]) {
			err = fmt.Errorf("no such element in\n%s", out)
		}
		return err
	case w[0] == "sysctl":
		name, value, _ := strings.Cut(w[1], "=")
		if name == "net.ipv4.ip_forward" || name == "net.ipv6.conf.all.forwarding" {
			value = "2" // The kernel package turns it on with this value, so that another program's 1 shows.
		}
		out, err = run("cat", "/proc/sys/"+strings.ReplaceAll(name, ".", "/"))
		out, words = "="+out, []string{"=" + value + "\n"}
	case w[0] == "listen":
		out, err = run("ss", "-Hnl", map[string]string{"tcp": "-t", "udp": "-u"}[w[1]])
		words = []string{strings.Replace(w[2], "[::]", "*", 1) + " "}
		if strings.Contains(out, " [::]:") {
			words = []string{w[2] + " "}
		}
	case w[0] == "link":
		name := w[2]
		if n := after("name"); n != "" {
			name = n
		}
		out, err = run("ip", "-d", "-o", "link", "show", "dev", name)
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
			// A passthru macvlan has its parent's MAC address until the engine sets another.
		case after("type") != "veth":
			words = append(words, " link/ether "+mac+" ")
		default: // For a veth pair, the line has the MAC address of the container's end.
			var peer string
			peer, err = run("ip", "-o", "link", "show", "dev", after("peer"))
			out += peer
			words = append(words, " link/ether "+mac+" ")
		}
	case w[0] == "addr":
		out, err = run("ip", "-o", "addr", "show", "dev", after("dev"))
		words = []string{" " + w[2] + " "}
	case w[0] == "bridge":
		out, err = run("bridge", "-d", "link", "show", "dev", after("dev"))
		words = []string{" " + w[5] + " " + w[6] + " "}
	case w[0] == "route":
		out, err = run("ip", family, "route", "show", "dev", after("dev"))
		words = []string{w[2] + " "}
		if src := after("src"); src != "" && src != "of" {
			words = append(words, "src "+src)
		}
	case w[0] == "neigh":
		out, err = run("ip", family, "neigh", "show", "dev", after("dev"), "nud", "permanent")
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

// hasElement looks for a set element in a table as nft lists it. Each address family has one or two copies of a set.
// The copies order their fields differently, and omit the address field if any address matches.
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
