//go:build e2e

package e2e

import (
	"crypto/ecdh"
	"crypto/rand"
	"encoding/base64"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const (
	// These are the addresses of the two nodes in the tailnet.
	tailnetHost4, tailnetHost6 = "100.64.0.1", "fd7a:115c:a1e0::1"
	tailnetPeer4, tailnetPeer6 = "100.64.0.2", "fd7a:115c:a1e0::2"

	magicDNS     = "100.100.100.100"
	magicDNSPeer = "peer.example.ts.net" // a name that only MagicDNS knows
)

// tailnetUp connects node number $0, whose private key is $1, to node number $2, with the public key $3 at the address $4.
// It needs its own mount namespace, because the control socket in /run has the same name on both nodes.
const tailnetUp = `own4=100.64.0.$0 own6=fd7a:115c:a1e0::$0 peer4=100.64.0.$2
	mount -t tmpfs tmpfs /run
	wireguard-go tailscale0 >/run/tailscale0.log 2>&1 || { cat /run/tailscale0.log >&2; exit 1; }
	echo $1 | wg set tailscale0 private-key /dev/stdin listen-port 41641 fwmark 0x80000 \
		peer $3 endpoint $4:41641 allowed-ips 0.0.0.0/0,::/0
	ip link set tailscale0 mtu 1280 up
	ip address add $own4/32 dev tailscale0
	ip address add $own6/128 dev tailscale0
	ip route add $peer4 dev tailscale0 table 52
	ip route add fd7a:115c:a1e0::/48 dev tailscale0 table 52
	for f in -4 -6; do
		ip $f rule add pref 5210 fwmark 0x80000/0xff0000 lookup main
		ip $f rule add pref 5230 fwmark 0x80000/0xff0000 lookup default
		ip $f rule add pref 5250 fwmark 0x80000/0xff0000 unreachable
		ip $f rule add pref 5270 lookup 52
	done
	sysctl -qw net.ipv4.conf.all.src_valid_mark=1`

// tailscaledChains adds the firewall rules of node number $0.
//
// Upstream: Tailscale 1.103.0: util/linuxfw/iptables_runner.go, AddHooks, addBase4 and AddConnmarkSaveRule.
const tailscaledChains = `own4=100.64.0.$0
	for tables in iptables ip6tables; do
		$tables -N ts-input
		$tables -A ts-input -i tailscale0 -j ACCEPT
		$tables -A ts-input -p udp --dport 41641 -j ACCEPT
		$tables -I INPUT -j ts-input
		$tables -N ts-forward
		$tables -A ts-forward -i tailscale0 -j MARK --set-mark 0x40000/0xff0000
		$tables -A ts-forward -m mark --mark 0x40000/0xff0000 -j ACCEPT
		$tables -A ts-forward -o tailscale0 -j ACCEPT
		$tables -I FORWARD -j ts-forward
		$tables -t nat -N ts-postrouting
		$tables -t nat -A ts-postrouting -m mark --mark 0x40000/0xff0000 -j MASQUERADE
		$tables -t nat -I POSTROUTING -j ts-postrouting
		$tables -t mangle -I PREROUTING -m conntrack --ctstate ESTABLISHED,RELATED -m connmark ! --mark 0/0xff0000 \
			-j CONNMARK --restore-mark --nfmask 0xff0000 --ctmask 0xff0000
		$tables -t mangle -I OUTPUT -m conntrack --ctstate NEW -m mark ! --mark 0/0xff0000 \
			-j CONNMARK --save-mark --nfmask 0xff0000 --ctmask 0xff0000
	done
	iptables -I ts-input 1 -i lo -s $own4 -j ACCEPT
	iptables -I ts-input 2 ! -i tailscale0 -s 100.64.0.0/10 -j DROP
	iptables -I ts-forward 3 -o tailscale0 -s 100.64.0.0/10 -j DROP`

// fakeTailnet stands in for Tailscale, which Debian does not package, between two nodes. It is a TUN device of
// wireguard-go, with the addresses and rules that tailscaled sets. It has no access rules or DERP relays.
type fakeTailnet struct {
	nodes [2]tailnetNode
}

type tailnetNode struct {
	*harness.Machine
	endpoint string // its address on the LAN
	key      *ecdh.PrivateKey
}

func newTailnetNode(t *testing.T, m *harness.Machine, endpoint string) tailnetNode {
	t.Helper()
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return tailnetNode{Machine: m, endpoint: endpoint, key: key}
}

// newFakeTailnet connects two hosts, which then reach each other only through the tunnel.
func newFakeTailnet(t *testing.T, hosts harness.Members) fakeTailnet {
	t.Helper()
	var n fakeTailnet
	for i, e := range hosts {
		n.nodes[i] = newTailnetNode(t, e.Machine, e.VTEP())
	}
	for i := range hosts {
		n.closeLAN(t, i)
		n.up(t, i)
	}
	return n
}

// closeLAN makes a node drop all TCP and UDP from the LAN but the tunnel's, so that weft cannot bypass the tunnel.
func (n fakeTailnet) closeLAN(t *testing.T, node int) {
	t.Helper()
	for _, tables := range []string{"iptables", "ip6tables"} {
		n.nodes[node].Net(t, "sh", "-ec", `$0 -t mangle -A INPUT -i lan0 -p tcp -j DROP
			$0 -t mangle -A INPUT -i lan0 -p udp ! --dport 41641 -j DROP`, tables)
	}
}

// up starts a node's end of the tunnel, which runs until the node is powered off.
func (n fakeTailnet) up(t *testing.T, node int) {
	t.Helper()
	other := 1 - node
	own, peer := n.nodes[node], n.nodes[other]
	private := base64.StdEncoding.EncodeToString(own.key.Bytes())
	public := base64.StdEncoding.EncodeToString(peer.key.PublicKey().Bytes())
	own.Net(t, "nsenter", "--target", own.PID(), "--pid", "unshare", "--mount", "--mount-proc",
		"sh", "-ec", tailnetUp, strconv.Itoa(node+1), private, strconv.Itoa(other+1), public, peer.endpoint)
	own.Net(t, "sh", "-ec", tailscaledChains, strconv.Itoa(node+1))
}

// tailscaleHost is a host in a fakeTailnet whose other node, the peer, has no engine.
type tailscaleHost struct {
	*harness.Engine
	peer *harness.Machine
}

// startTailscale starts tailscaled on a host. As Docker runs already, its chains are above Docker's.
func startTailscale(t *testing.T, e *harness.Engine) tailscaleHost {
	t.Helper()
	const peerOnLAN = "198.51.100.98"
	e.Allow(" -I FORWARD ", 0, harness.HookMoves, "tailscaled's jump may be the first rule in FORWARD")
	peer := e.LAN.Station(t, "peer", peerOnLAN+"/24")
	n := fakeTailnet{[2]tailnetNode{newTailnetNode(t, e.Machine, e.VTEP()), newTailnetNode(t, peer, peerOnLAN)}}
	n.up(t, 0)
	n.up(t, 1)
	return tailscaleHost{e, peer}
}

// chainOrder is the place of tailscaled's jump in FORWARD. Both tailscaled and Docker insert their jumps at the top, so
// it depends on which has started later.
type chainOrder string

const (
	aboveDocker chainOrder = "tailscaled above Docker"
	belowDocker chainOrder = "tailscaled below Docker"
)

var chainOrders = []chainOrder{aboveDocker, belowDocker}

// placeChains moves tailscaled's jump in FORWARD. Call it after creating networks, for which Docker may move its own
// jumps to the top.
func (h tailscaleHost) placeChains(t *testing.T, order chainOrder) {
	t.Helper()
	for _, tables := range []string{"iptables", "ip6tables"} {
		h.Net(t, tables, "-D", "FORWARD", "-j", "ts-forward")
		position := 1
		if order == belowDocker {
			position = positionBelowDocker(h.Net(t, tables, "-S", "FORWARD"))
		}
		h.Net(t, tables, "-I", "FORWARD", strconv.Itoa(position), "-j", "ts-forward")
	}
}

// positionBelowDocker returns the first position below Docker's jumps and weft's hook, from the output of
// iptables -S FORWARD. Its first line is the policy, so the index of a line is the number of its rule.
func positionBelowDocker(listing string) int {
	for i, rule := range slices.Backward(strings.Split(listing, "\n")) {
		if strings.Contains(rule, "-j DOCKER") || strings.Contains(rule, "--mark 0x10000000/") {
			return i + 1
		}
	}
	return 1
}

// restoreChains adds tailscaled's rules again after a flush of iptables, as its restart does.
func (h tailscaleHost) restoreChains(t *testing.T, order chainOrder) {
	t.Helper()
	h.Net(t, "sh", "-ec", tailscaledChains, "1")
	h.placeChains(t, order)
}

// advertiseRoutes makes the host a subnet router, and the peer its client.
func (h tailscaleHost) advertiseRoutes(t *testing.T, subnets ...string) {
	t.Helper()
	h.Net(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	for _, subnet := range subnets {
		h.peer.Net(t, "ip", "route", "add", subnet, "dev", "tailscale0", "table", "52")
	}
}

// useExitNode makes the peer the host's exit node, without --exit-node-allow-lan-access. Table 52 gets default routes,
// and a route into the tunnel for the subnet of each of the host's addresses, except those of loopback.
//
// Upstream: Tailscale 1.103.0: ipn/ipnlocal/local.go, internalAndExternalInterfacesFrom.
func (h tailscaleHost) useExitNode(t *testing.T) {
	t.Helper()
	h.Net(t, "ip", "route", "replace", "throw", "127.0.0.0/8", "table", "52")
	routes := []string{"0.0.0.0/0", "::/0"}
	for word := range strings.FieldsSeq(h.Net(t, "ip", "-brief", "address")) {
		address, err := netip.ParsePrefix(word)
		if err == nil && !address.IsSingleIP() && !address.Addr().IsLoopback() {
			routes = append(routes, address.Masked().String())
		}
	}
	for _, route := range routes {
		h.Net(t, "ip", "route", "replace", route, "dev", "tailscale0", "table", "52")
	}
}

// withOwnEtc is a change for harness.NewEngineWith. It gives the host a copy of /etc, in which resolv.conf is a plain
// file. Otherwise that is a mount point, which cannot be renamed.
func withOwnEtc(t *testing.T) func(*harness.Engine) {
	t.Helper()
	return func(e *harness.Engine) {
		const script = `cp -a /etc "$0"
			cp --dereference --remove-destination /etc/resolv.conf "$0"
			mount --bind "$0" /etc`
		if _, err := harness.Output(e.Inside("sh", "-ec", script, filepath.Join(e.Dir, "etc"))); err != nil {
			t.Fatal(err)
		}
	}
}

const resolvConfBackup = "/etc/resolv.pre-tailscale-backup.conf"

// acceptDNS turns MagicDNS on, as tailscaled does on a host without systemd-resolved or resolvconf: it renames
// resolv.conf, and puts a new file in its place. The host needs withOwnEtc. The peer stands in for the resolver inside
// tailscaled.
//
// Upstream: Tailscale 1.103.0: net/dns/direct.go, SetDNS.
func (h tailscaleHost) acceptDNS(t *testing.T) {
	t.Helper()
	serveDNS(t, h.peer, magicDNS, "--host-record="+magicDNSPeer+","+tailnetPeer4)
	h.Net(t, "ip", "route", "add", magicDNS, "dev", "tailscale0", "table", "52")
	hostShell(t, h.Engine, `mv /etc/resolv.conf `+resolvConfBackup+`
		printf 'nameserver `+magicDNS+`\nsearch example.ts.net\n' >/etc/resolv.conf.tmp
		mv /etc/resolv.conf.tmp /etc/resolv.conf`)
}
