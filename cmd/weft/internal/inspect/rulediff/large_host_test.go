package rulediff

import (
	"context"
	"fmt"
	"net/netip"
	"runtime"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

// These tests have a host with many networks, and with the rules of kube-proxy.

// kubeProxyService has the rules of NAT for a service with a port on the host. It takes the service's number, its
// address, that port, and the address of its pod.
const kubeProxyService = `-A KUBE-SERVICES -d %[2]s/32 -p tcp -m comment --comment "default/s%[1]d cluster IP" -m tcp --dport 443 -j KUBE-SVC-%[1]d
-A KUBE-NODEPORTS -p tcp -m comment --comment "default/s%[1]d" -m tcp --dport %[3]d -j KUBE-SVC-%[1]d
-A KUBE-SVC-%[1]d ! -s 10.42.0.0/16 -d %[2]s/32 -p tcp -m tcp --dport 443 -j KUBE-MARK-MASQ
-A KUBE-SVC-%[1]d -m comment --comment "default/s%[1]d -> %[4]s:8443" -j KUBE-SEP-%[1]d
-A KUBE-SEP-%[1]d -s %[4]s/32 -j KUBE-MARK-MASQ
-A KUBE-SEP-%[1]d -p tcp -m tcp -j DNAT --to-destination %[4]s:8443
`

const kubeProxyNAT = `-A PREROUTING -j KUBE-SERVICES
-A POSTROUTING -j KUBE-POSTROUTING
-A KUBE-SERVICES -m addrtype --dst-type LOCAL -j KUBE-NODEPORTS
-A KUBE-MARK-MASQ -j MARK --set-xmark 0x4000/0x4000
-A KUBE-POSTROUTING -m mark ! --mark 0x4000/0x4000 -j RETURN
-A KUBE-POSTROUTING -j MARK --set-xmark 0x4000/0x0
-A KUBE-POSTROUTING -j MASQUERADE --random-fully
-A POSTROUTING -s 10.42.0.0/24 -d 10.42.0.0/16 -j RETURN
-A POSTROUTING -s 10.42.0.0/16 ! -d 224.0.0.0/4 -j MASQUERADE --random-fully
-A POSTROUTING ! -s 10.42.0.0/16 -d 10.42.0.0/16 -j MASQUERADE --random-fully`

// kubeProxy returns a node with about that many rules of NAT. With pods, it also has the rules of kube-router for them.
func kubeProxy(rules, pods int) host {
	h := kubernetes(0, pods)
	var chains, nat strings.Builder
	chains.WriteString(":KUBE-SERVICES - [0:0]\n:KUBE-NODEPORTS - [0:0]\n:KUBE-MARK-MASQ - [0:0]\n:KUBE-POSTROUTING - [0:0]\n")
	for i := range rules / strings.Count(kubeProxyService, "\n") {
		fmt.Fprintf(&chains, ":KUBE-SVC-%d - [0:0]\n:KUBE-SEP-%[1]d - [0:0]\n", i)
		service, pod := fmt.Sprintf("10.43.%d.%d", i/250, i%250+1), fmt.Sprintf("10.42.0.%d", i%50+2)
		fmt.Fprintf(&nat, kubeProxyService, i, service, 30000+i, pod)
	}
	h["nat"] = chains.String() + nat.String() + kubeProxyNAT
	return h
}

// withNetworks adds the bridges of weft's networks to a host. Each has four containers that publish a port.
func (h host) withNetworks(count int) (hostrules.Listings, []Network) {
	var networks []Network
	for i := range count {
		bridge := Bridge{Name: fmt.Sprintf("wfb%08x", i)}
		n := Network{Docker: bridge, Weft: bridge, Subnets: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("172.30.%d.0/24", i))}}
		container := n.gateway()
		for j := range 4 {
			container = container.Next()
			published := netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(10000+4*i+j))
			n.Ports = append(n.Ports, Port{Protocol: "tcp", Host: published, Container: netip.AddrPortFrom(container, 80)})
		}
		h["links"] += fmt.Sprintf("\n%d: %s inet %s/24", 10+i, bridge.Name, n.gateway())
		networks = append(networks, n)
	}
	return h.listings(docker29), networks
}

// work is what one comparison takes.
type work struct {
	steps          int
	objects, bytes int // allocated
}

func workOfComparison(t *testing.T, rules, networks int) work {
	t.Helper()
	listings, list := kubeProxy(rules, 0).withNetworks(networks)
	firewall := Parse(listings)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c := firewall.newComparison(ipv4, list[0])
	if !c.trySamples(t.Context()) {
		t.Fatalf("%d rules are too many", rules)
	}
	runtime.ReadMemStats(&after)
	return work{c.steps, int(after.Mallocs - before.Mallocs), int(after.TotalAlloc - before.TotalAlloc)}
}

func TestWorkForOneNetworkGrowsOnlyWithTheRules(t *testing.T) {
	const rules = 1000
	small, large := workOfComparison(t, rules, 40), workOfComparison(t, 4*rules, 40)
	if large.steps > 4*small.steps {
		t.Errorf("four times the rules take %+v in place of %+v", large, small)
	}
	// A comparison has dozens of samples. If each allocated for each rule that it meets, these limits would not hold.
	const mostObjects, mostBytes = 2, 1000
	objects, bytes := (large.objects-small.objects)/(3*rules), (large.bytes-small.bytes)/(3*rules)
	if objects > mostObjects || bytes > mostBytes {
		t.Errorf("a comparison allocates %d objects and %d bytes for each rule, want at most %d and %d", objects, bytes, mostObjects, mostBytes)
	}
	if few := workOfComparison(t, rules, 4); few.steps != small.steps {
		t.Errorf("a network takes %+v among 40, and %+v among 4", small, few)
	}
}

// interruptAt is a context that ends once a comparison has taken a number of steps.
type interruptAt struct {
	context.Context
	comparison *comparison
	steps      int
}

func (c interruptAt) Err() error {
	if c.comparison.steps >= c.steps {
		return context.Canceled
	}
	return nil
}

func TestComparisonEndsSoonAfterItsContext(t *testing.T) {
	const steps = 100_000
	suspects := strings.Repeat("-A DOCKER -j CONNMARK --set-xmark 0x1/0x1\n", 1000)
	for name, h := range map[string]host{
		"among many samples":  kubeProxy(1000, 50),
		"among many suspects": {"first": suspects + "-A DOCKER -j DROP"},
	} {
		c := h.firewall(docker29).newComparison(ipv4, shop())
		if c.trySamples(interruptAt{t.Context(), c, steps}) || c.steps > 2*steps {
			t.Errorf("%s: it went on for %d steps after %d", name, c.steps-steps, steps)
		}
	}
}

func TestInterruptedComparisonIsIncomplete(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if result := (host{}).firewall(docker29).Compare(ctx, shop()); !result.Incomplete {
		t.Errorf("got %+v", result)
	}
}

// BenchmarkCompareAllNetworks does what weft doctor does with the host's rules.
func BenchmarkCompareAllNetworks(b *testing.B) {
	for _, pods := range []int{0, 50} {
		for _, rules := range []int{0, 1000, 4000} {
			for _, count := range []int{4, 40} {
				listings, networks := kubeProxy(rules, pods).withNetworks(count)
				b.Run(fmt.Sprintf("pods=%d/rules=%d/networks=%d", pods, rules, count), func(b *testing.B) {
					for b.Loop() {
						firewall := Parse(listings)
						for _, n := range networks {
							if result := firewall.Compare(b.Context(), n); report(result) != "" || result.Incomplete {
								b.Fatalf("got %s, incomplete: %t", report(result), result.Incomplete)
							}
						}
					}
				})
			}
		}
	}
}
