//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// These have the form of the rules of k3s: kube-proxy's for services, kube-router's for pods, and flannel's.
const (
	k3sFilter = `*filter
:KUBE-FORWARD - [0:0]
:KUBE-ROUTER-FORWARD - [0:0]
:FLANNEL-FWD - [0:0]
-I FORWARD 1 -j KUBE-ROUTER-FORWARD
-I FORWARD 2 -j KUBE-FORWARD
-I FORWARD 3 -m mark --mark 0x20000/0x20000 -j ACCEPT
-A FORWARD -j FLANNEL-FWD
-A KUBE-FORWARD -m conntrack --ctstate INVALID -j DROP
-A KUBE-FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT
-A KUBE-FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A FLANNEL-FWD -s 10.42.0.0/16 -j ACCEPT
-A FLANNEL-FWD -d 10.42.0.0/16 -j ACCEPT
`
	// k3sPod takes the last byte of the pod's address.
	k3sPod = `:KUBE-POD-FW-%[1]d - [0:0]
-A KUBE-ROUTER-FORWARD -d 10.42.0.%[1]d -j KUBE-POD-FW-%[1]d
-A KUBE-ROUTER-FORWARD -s 10.42.0.%[1]d -j KUBE-POD-FW-%[1]d
-A KUBE-POD-FW-%[1]d -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A KUBE-POD-FW-%[1]d -s 10.42.0.%[1]d -j MARK --set-xmark 0x10000/0x10000
-A KUBE-POD-FW-%[1]d -d 10.42.0.%[1]d -j MARK --set-xmark 0x10000/0x10000
-A KUBE-POD-FW-%[1]d -m mark ! --mark 0x10000/0x10000 -j REJECT
-A KUBE-POD-FW-%[1]d -j MARK --set-xmark 0x0/0x10000
-A KUBE-POD-FW-%[1]d -j MARK --set-xmark 0x20000/0x20000
`
	k3sNAT = `COMMIT
*nat
:KUBE-SERVICES - [0:0]
:KUBE-NODEPORTS - [0:0]
:KUBE-MARK-MASQ - [0:0]
:KUBE-POSTROUTING - [0:0]
:FLANNEL-POSTRTG - [0:0]
-I PREROUTING -j KUBE-SERVICES
-I OUTPUT -j KUBE-SERVICES
-I POSTROUTING -j KUBE-POSTROUTING
-A POSTROUTING -j FLANNEL-POSTRTG
-A KUBE-SERVICES -m addrtype --dst-type LOCAL -j KUBE-NODEPORTS
-A KUBE-MARK-MASQ -j MARK --set-xmark 0x4000/0x4000
-A KUBE-POSTROUTING -m mark ! --mark 0x4000/0x4000 -j RETURN
-A KUBE-POSTROUTING -j MARK --set-xmark 0x4000/0x0
-A KUBE-POSTROUTING -j MASQUERADE --random-fully
-A FLANNEL-POSTRTG -m mark --mark 0x4000/0x4000 -j RETURN
-A FLANNEL-POSTRTG -s 10.42.0.0/24 -d 10.42.0.0/16 -j RETURN
-A FLANNEL-POSTRTG ! -s 10.42.0.0/16 -d 10.42.0.0/24 -j RETURN
-A FLANNEL-POSTRTG -s 10.42.0.0/16 ! -d 224.0.0.0/4 -j MASQUERADE --random-fully
-A FLANNEL-POSTRTG ! -s 10.42.0.0/16 -d 10.42.0.0/16 -j MASQUERADE --random-fully
`
	// k3sService takes the last bytes of the addresses of the service and of its pod, and its port on the host.
	k3sService = `:KUBE-SVC-%[1]d - [0:0]
:KUBE-SEP-%[1]d - [0:0]
-I KUBE-SERVICES -d 10.43.0.%[1]d -p tcp --dport 443 -j KUBE-SVC-%[1]d
-A KUBE-NODEPORTS -p tcp --dport %[3]d -j KUBE-SVC-%[1]d
-A KUBE-SVC-%[1]d ! -s 10.42.0.0/16 -d 10.43.0.%[1]d -p tcp --dport 443 -j KUBE-MARK-MASQ
-A KUBE-SVC-%[1]d -j KUBE-SEP-%[1]d
-A KUBE-SEP-%[1]d -s 10.42.0.%[2]d -j KUBE-MARK-MASQ
-A KUBE-SEP-%[1]d -p tcp -j DNAT --to-destination 10.42.0.%[2]d:8443
`
)

// addK3s adds the bridge of a node with 50 pods, and more than 1,000 rules of NAT for 170 services.
func addK3s(t *testing.T, e *harness.Engine) {
	t.Helper()
	const pods, services = 50, 170
	e.Net(t, "sh", "-ec", "ip link add cni0 up type bridge; ip address add 10.42.0.1/24 dev cni0")
	var rules strings.Builder
	rules.WriteString(k3sFilter)
	for i := range pods {
		fmt.Fprintf(&rules, k3sPod, i+2)
	}
	rules.WriteString(k3sNAT)
	for i := range services {
		fmt.Fprintf(&rules, k3sService, i+1, i%pods+2, 30000+i)
	}
	rules.WriteString("COMMIT\n")
	loadRules(t, e, rules.String(), "iptables-restore", "--noflush")
}
