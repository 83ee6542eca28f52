//go:build e2e

package daemon

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// policyHost is one host of a cluster whose hosts all have the same network.
type policyHost struct {
	*servetest.Plugin
	t    *testing.T
	n    int // the host's number, from 1
	ns   *netnstest.NS
	dir  string
	id   string // the network's ID
	file string // the policy file
	// gateway6 is the gateway of the network's IPv6 subnet. An overlay that was created with egress=engine may lack it.
	gateway6 string
}

// policyHosts returns hosts on one LAN that know each other, and the LAN.
func policyHosts(t *testing.T, count int) (all []*policyHost, lan *netnstest.NS) {
	t.Helper()
	lan = netnstest.New(t)
	lan.Exec("sh", "-ec", "ip link add lan type bridge; ip link set lan up")
	for n := 1; n <= count; n++ {
		h := &policyHost{t: t, n: n, ns: netnstest.New(t), dir: t.TempDir(), id: strings.Repeat(fmt.Sprint(n), 64)}
		h.file = filepath.Join(h.dir, "policy")
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add p%d type veth peer name lan0 netns /proc/%d/fd/%d; ip link set p%[1]d master lan up", n, os.Getpid(),
			h.ns.Fd()))
		h.ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 192.0.2.%d/24 dev lan0; ip link set lan0 up", n))
		h.start()
		all = append(all, h)
	}
	return all, lan
}

func (h *policyHost) start() {
	h.t.Helper()
	h.Plugin = servetest.StartIn(h.t, h.ns, h.dir, testToken("192.0.2.1,192.0.2.2"), "UNDERLAY=lan0")
}

// testToken returns the setting JOIN with some peers. Unlike SECRET, it needs no slow derivation of a key.
func testToken(peers string) string { return "JOIN=" + strings.Repeat("5a", 32) + "@" + peers }

// create creates the cluster's network with the given options, in addition to the common ones.
func (h *policyHost) create(options string) (status int, answer map[string]any) {
	h.t.Helper()
	return h.Call(h.t, "NetworkDriver.CreateNetwork", fmt.Sprintf(
		`{"NetworkID":%q,"Options":{"com.docker.network.generic":{"mode":"overlay","vni":"7"%s}},`+
			`"IPv4Data":[{"Pool":"10.44.0.0/16","Gateway":"10.44.255.1/16"}],"IPv6Data":[{"Pool":"fd44::/64","Gateway":%q}]}`, h.id, options, h.gateway6))
}

// policyBox is a container that listens at ports 80 and 5432.
type policyBox struct {
	*netnstest.NS
	host  *policyHost
	name  string
	addrs []netip.Addr
}

func (h *policyHost) run(name, groups string, n int) policyBox {
	h.t.Helper()
	ep, b := strings.Repeat(fmt.Sprintf("%x", n), 64), policyBox{NS: netnstest.New(h.t), host: h, name: name}
	a4, a6 := fmt.Sprintf("10.44.%d.%d/16", h.n, n), fmt.Sprintf("fd44::%d:%x/64", h.n, n)
	h.Must(h.t, "NetworkDriver.CreateEndpoint",
		fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"AddressIPv6":%q},"Options":{%s}}`, h.id, ep, a4, a6, groups))
	h.Must(h.t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/s/%d"}`, h.id, ep, n))
	p4, p6 := netip.MustParsePrefix(a4), netip.MustParsePrefix(a6)
	h.ns.Do(func() { b.Take(record.PeerEnd(ep), "eth0", p4, p6) })
	b.addrs = []netip.Addr{p4.Addr(), p6.Addr()}
	b.Do(func() {
		for _, port := range []string{":80", ":5432"} {
			l, err := net.Listen("tcp", port)
			if err != nil {
				h.t.Fatal(err)
			}
			h.t.Cleanup(func() { _ = l.Close() })
			go func() {
				for {
					c, err := l.Accept()
					if err != nil {
						return
					}
					_ = c.Close()
				}
			}()
		}
	})
	return b
}

// dials reports whether a container connects to an address.
func (b policyBox) dials(a netip.Addr, port uint16, wait time.Duration) bool {
	var err error
	b.Do(func() {
		var c net.Conn
		if c, err = net.DialTimeout("tcp", netip.AddrPortFrom(a, port).String(), wait); err == nil {
			_ = c.Close()
		}
	})
	return err == nil
}

func (h *policyHost) set(policy string) {
	h.t.Helper()
	if err := os.WriteFile(h.file, []byte(policy), 0o600); err != nil {
		h.t.Fatal(err)
	}
	if code, out, errs := h.Weft(h.t, "policy", "set", h.id, h.file); code != 0 || !strings.Contains(out, ": policy ") {
		h.t.Fatalf("exit %d, %s%s", code, out, errs)
	}
}

// policy returns the host's current policy, or an error while the plugin starts.
func (h *policyHost) policy() string {
	h.t.Helper()
	code, out, errs := h.Weft(h.t, "policy", "show", h.id, "--json")
	var n matrix.Network
	if err := json.Unmarshal([]byte(out), &n); err != nil || code != 0 {
		return out + errs
	}
	return n.Policy
}

// awaitPolicy waits until the hosts apply a policy.
func awaitPolicy(t *testing.T, all []*policyHost, when, policy string) {
	t.Helper()
	for _, h := range all {
		waittest.Until(t, fmt.Sprintf("%s, host %d has the policy", when, h.n), func() bool { return h.policy() == policy })
		// The record changes before the kernel does. Any call for the network returns only after both have changed.
		h.Must(t, "NetworkDriver.Leave", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, h.id, servetest.HexID("nobody")))
	}
}

// hasNeighbors reports whether a host's kernel has neighbor entries for these addresses. For a container on another
// host, the plugin adds them after the entries of the policy.
func hasNeighbors(host *netnstest.NS, addrs ...netip.Addr) bool {
	known := strings.Fields(host.Exec("ip", "neigh", "show", "nud", "permanent", "nud", "noarp"))
	return !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return !slices.Contains(known, a.String()) })
}

// awaitSpread waits until the kernel of every host with a container knows the containers of the others.
func awaitSpread(t *testing.T, boxes []policyBox) {
	t.Helper()
	for _, here := range boxes {
		var remote []netip.Addr
		for _, there := range boxes {
			if there.host != here.host {
				remote = append(remote, there.addrs...)
			}
		}
		waittest.Until(t, fmt.Sprintf("host %d knows %v", here.host.n, remote), func() bool { return hasNeighbors(here.host.ns, remote...) })
	}
}

// cells compares the real connectivity of each pair of containers with the verdict of `weft policy test` on a host. The
// command itself runs for one pair only, because all pairs would take hundreds of processes.
func cells(t *testing.T, when string, on *policyHost, boxes []policyBox) (allowed int) {
	t.Helper()
	awaitSpread(t, boxes)
	var networks []matrix.Network
	if err := admin.Post(t.Context(), on.AdminSocket(), admin.PathPolicy, struct{}{}, &networks); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	defer all.Wait()
	for _, from := range boxes {
		for _, to := range boxes {
			for _, port := range []uint16{80, 5432} {
				if from.name == to.name {
					continue
				}
				question := matrix.Question{From: from.addrs[0].String(), To: to.addrs[0].String(), Proto: datapath.TCP, Port: port}
				answer, err := matrix.Ask(networks, question)
				if err != nil {
					t.Fatal(err)
				}
				if from.name == boxes[0].name && to.name == boxes[1].name {
					code, out, errs := on.Weft(t, "policy", "test", question.From, question.To, "tcp", fmt.Sprint(port))
					if (code == 0) != answer.Allowed || errs != "" {
						t.Errorf("%s: exit %d, %s%s; want %+v", when, code, out, errs, answer)
					}
				}
				for _, a := range to.addrs {
					wait := window
					if answer.Allowed {
						allowed++
						wait = waittest.Timeout
					}
					all.Go(func() {
						if got := from.dials(a, port, wait); got != answer.Allowed {
							t.Errorf("%s: %s connects to %s at %s, port %d: %t, but %+v", when, from.name, to.name, a, port, got, answer)
						}
					})
				}
			}
		}
	}
	return allowed
}

// TestPolicySetOnOneHostAppliesOnAll checks that a network's policy applies on all hosts, whichever host set it. That
// includes hosts that were down, were unreachable, or join later.
func TestPolicySetOnOneHostAppliesOnAll(t *testing.T) {
	t.Parallel()
	all, lan := policyHosts(t, 3)
	const closed = `,"policy":"closed","allow":"web -> db tcp 5432"`
	for _, h := range all[:2] {
		if status, m := h.create(closed); status != 200 {
			t.Fatal(m)
		}
	}
	waittest.Until(t, "host 3 hears the others", func() bool {
		peers := statusOf(t, all[2].Plugin).Cluster.Peers
		return len(peers) == 2 && !peers[0].Unheard && !peers[1].Unheard
	})
	// A host accepts the network if its peers do not respond to its query within 2 s, so retry.
	waittest.For(t, "a network without a policy is refused", func() error {
		status, m := all[2].create("")
		if status == 200 {
			all[2].Must(t, "NetworkDriver.DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, all[2].id))
		}
		if !strings.Contains(fmt.Sprint(m["Err"]), "has it with a policy, and these options have none") {
			return fmt.Errorf("the answer is %d %v", status, m)
		}
		return nil
	})
	if status, m := all[2].create(closed); status != 200 {
		t.Fatal(m)
	}
	boxes := []policyBox{
		all[0].run("web1", `"group":"web"`, 1), all[1].run("db2", `"group":"db"`, 2), all[1].run("web2", `"group":"web"`, 3),
		all[2].run("both3", `"group":"guest,web"`, 4), all[2].run("none3", ``, 5),
	}
	if n := cells(t, "as created", all[1], boxes); n != 6 {
		t.Errorf("%d ways are open, want 3 of each family", n)
	}
	all[2].set("policy=open\ndeny guest -> *\n")
	want := "policy=open\ndeny guest -> *\n"
	awaitPolicy(t, all, "set on host 3", want)
	cells(t, "open", all[0], boxes)
	for _, h := range all {
		if drift := statusOf(t, h.Plugin).Drift; drift.Repairs > 0 {
			t.Errorf("host %d needed the periodic repair: %q", h.n, drift.Repaired)
		}
	}

	// Host 2 is down and host 3 is unreachable, while hosts 3 and 1 each change the policy.
	all[1].Kill()
	lan.Exec("ip", "link", "set", "p3", "down")
	all[2].set("policy=closed\n")
	all[0].set("policy=closed\nallow * -> web tcp 80\n")
	if all[2].policy() != "policy=closed\n" {
		t.Error("a host that is out of reach has another policy than it was given")
	}
	all[1].start()
	lan.Exec("ip", "link", "set", "p3", "up")
	awaitPolicy(t, all, "together again", "policy=closed\nallow * -> web tcp 80\n")
	if n := cells(t, "together again", all[2], boxes); n != 24 {
		t.Errorf("%d ways are open, want 12 of each family", n)
	}
}

// TestPolicyAppliesToExposedAddressOfAnotherHost checks that a rule for host also closes the other hosts of an overlay.
func TestPolicyAppliesToExposedAddressOfAnotherHost(t *testing.T) {
	t.Parallel()
	all, _ := policyHosts(t, 2)
	for _, h := range all {
		if status, answer := h.create(`,"egress":"none","deny":"* -> host tcp 5432"`); status != http.StatusOK {
			t.Fatal(answer)
		}
	}
	exposed := netip.MustParseAddr("10.44.2.200")
	request := map[string]any{"Network": all[1].id, "Addrs": []netip.Prefix{netip.PrefixFrom(exposed, 16)}}
	if err := admin.Post(t.Context(), all[1].AdminSocket(), admin.PathExpose, request, new(struct{})); err != nil {
		t.Fatal(err)
	}
	all[1].ns.Do(func() {
		for _, port := range []string{":80", ":5432"} {
			l, err := net.Listen("tcp", port)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = l.Close() })
		}
	})
	web := all[0].run("web", "", 1)
	waittest.Until(t, "web reaches the other host's open port", func() bool { return web.dials(exposed, 80, time.Second) })

	// Dropped replies would make the connection fail too, so the test counts the requests at the other host.
	all[1].ns.Exec("nft", "table inet count { counter requests {}; "+
		"chain in { type filter hook input priority -10; tcp dport 5432 counter name requests; }; }")
	if web.dials(exposed, 5432, time.Second) {
		t.Error("web reaches the denied port")
	}
	if counted := all[1].ns.Exec("nft", "list counter inet count requests"); !strings.Contains(counted, "packets 0 ") {
		t.Errorf("requests to the denied port arrive: %s", counted)
	}
}
