//go:build e2e

package released

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// addSiteNetworks adds a network in Open vSwitch with addresses from a server, if the release has both.
func (h releasedHost) addSiteNetworks(t *testing.T) {
	t.Helper()
	h.servePorts(t)
	create(t, h.Engine, network{name: "served", args: "--ipv6", ipam: []string{"server=unix:ipam.sock", "server.prefix=25", "server.spare=2"}, needs: "server",
		run: []container{{name: "served1"}}})
	if !has(t, h.Engine, "served", "server") {
		return
	}
	h.StartOVS(t, "br0").AdmitPlugin(t)
	create(t, h.Engine, network{name: "switched", args: "--subnet 10.224.0.0/24", options: []string{"bridge=ovs:br0", "vlan=10", "trunks=20+30"},
		ipam: []string{"server=unix:ipam.sock", "server.network=lab", "server.spare=2"},
		run:  []container{{name: "switched1", options: []string{"vlan=11", "server.security_groups=web"}}, {name: "switched2", args: "--ip 10.224.0.77"}}})
}

// servePorts starts an address server in the state directory.
func (h releasedHost) servePorts(t *testing.T) {
	t.Helper()
	plan := filepath.Join(t.TempDir(), "plan.json")
	if err := os.WriteFile(plan, []byte(`{"ranges": ["10.223.0.0/16", "fd22:3::/48"], "networks": [{"name": "lab", "subnet": "10.224.0.0/24",
		"gateway": "10.224.0.1", "mtu": 1400, "routes": [{"destination": "10.225.0.0/16", "nextHop": "10.224.0.254"}]}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	dir, err := os.Open(h.state) // Open the state directory, because its path is too long for a socket address.
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("unix", fmt.Sprintf("/proc/self/fd/%d/ipam.sock", dir.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: server.Handler(portPlan{&planfile.File{Path: plan}}, "", logrus.New())}
	go func() { _ = s.Serve(ln) }() // Serve runs until Close.
	t.Cleanup(func() { _, _ = s.Close(), dir.Close() })
}

// portPlan is an address server backend that also returns MAC addresses and labels, and accepts any option of an
// endpoint.
type portPlan struct{ *planfile.File }

func (p portPlan) Take(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	a, err := p.File.Take(ctx, q)
	if a.Address.Is4() {
		b := a.Address.As4()
		a.MAC = net.HardwareAddr{0xfa, 0x16, b[0], b[1], b[2], b[3]}.String()
	}
	return a, err
}

func (p portPlan) Bind(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	q.Options = nil
	a, err := p.File.Bind(ctx, q)
	a.Labels = map[string]string{"iface-id": "port-" + q.Address.String()}
	return a, err
}
