//go:build e2e

package e2e

import (
	"crypto/ecdh"
	"crypto/rand"
	"encoding/base64"
	"strconv"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// tailnetUp connects host number $0, whose private key is $1, to host number $2, with the public key $3 at the address $4.
// It needs its own mount namespace, because the control socket in /run has the same name on both hosts.
const tailnetUp = `own4=100.64.0.$0 own6=fd7a:115c:a1e0::$0 peer4=100.64.0.$2 peer6=fd7a:115c:a1e0::$2
	mount -t tmpfs tmpfs /run
	wireguard-go tailscale0 >/run/tailscale0.log 2>&1 || { cat /run/tailscale0.log >&2; exit 1; }
	echo $1 | wg set tailscale0 private-key /dev/stdin listen-port 41641 fwmark 0x80000 \
		peer $3 endpoint $4:41641 allowed-ips $peer4,$peer6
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
	done
	iptables -I ts-input 1 -i lo -s $own4 -j ACCEPT
	iptables -I ts-input 2 ! -i tailscale0 -s 100.64.0.0/10 -j DROP
	iptables -I ts-forward 3 -o tailscale0 -s 100.64.0.0/10 -j DROP`

// fakeTailnet stands in for Tailscale, which Debian does not package, between two hosts. It is a TUN device of
// wireguard-go, with the addresses and rules that tailscaled sets. It has no MagicDNS, access rules or DERP relays.
type fakeTailnet struct {
	hosts harness.Members
	keys  []*ecdh.PrivateKey
}

func newFakeTailnet(t *testing.T, hosts harness.Members) fakeTailnet {
	t.Helper()
	n := fakeTailnet{hosts: hosts}
	for range hosts {
		key, err := ecdh.X25519().GenerateKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		n.keys = append(n.keys, key)
	}
	for i := range hosts {
		n.closeLAN(t, i)
		n.up(t, i)
	}
	return n
}

// closeLAN makes a host drop all TCP and UDP from the LAN but the tunnel's, so that weft cannot bypass the tunnel.
func (n fakeTailnet) closeLAN(t *testing.T, host int) {
	t.Helper()
	for _, tables := range []string{"iptables", "ip6tables"} {
		n.hosts[host].Net(t, "sh", "-ec", `$0 -t mangle -A INPUT -i lan0 -p tcp -j DROP
			$0 -t mangle -A INPUT -i lan0 -p udp ! --dport 41641 -j DROP`, tables)
	}
}

// up starts a host's end of the tunnel, which runs until the host is powered off.
func (n fakeTailnet) up(t *testing.T, host int) {
	t.Helper()
	peer := 1 - host
	private := base64.StdEncoding.EncodeToString(n.keys[host].Bytes())
	public := base64.StdEncoding.EncodeToString(n.keys[peer].PublicKey().Bytes())
	e := n.hosts[host]
	e.Net(t, "nsenter", "--target", e.PID(), "--pid", "unshare", "--mount", "--mount-proc",
		"sh", "-ec", tailnetUp, strconv.Itoa(host+1), private, strconv.Itoa(peer+1), public, harness.UnderlayAddr(peer+1))
}
