//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestNeutronIPv6GatewaysAndFailedBinding uses the real Neutron without OVN. The LAN's client is the subnets' router.
func TestNeutronIPv6GatewaysAndFailedBinding(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a second start of Neutron")
	const neutron, beyond = "http://127.0.0.1:9696", "2001:db8:99::1"
	l := harness.NewLAN(t)
	o := harness.NewOpenStack(t, l, "", "")
	e := l.Host(t, "h1", []string{harness.Host4 + "/24"}, nil, func(*harness.Engine) {})
	e.InstallPlugin(t)
	e.StartOVS(t, "br-int").AdmitPlugin(t)
	harness.WaitLong(t, "Neutron", func() error {
		_, err := o.Curl(neutron)
		return err
	})
	url := o.ServeAddresses(t, e, []string{"OS_PROJECT_ID=lab"}, "--url", neutron)
	// On a busy machine, Neutron can miss the plugin's time limit. try repeats a Docker command until Neutron answers.
	late := regexp.MustCompile("does not answer|has not answered an earlier call")
	try := func(t *testing.T, args ...string) (err error) {
		t.Helper()
		harness.WaitLong(t, "an answer of Neutron", func() error {
			_, err = e.Docker(args...)
			if err != nil && late.MatchString(err.Error()) {
				return err
			}
			return nil
		})
		return err
	}
	must := func(t *testing.T, args ...string) {
		t.Helper()
		if err := try(t, args...); err != nil {
			t.Fatal(err)
		}
	}
	container := func(t *testing.T, name, network string) string {
		t.Helper()
		e.Must(t, "create", "--name", name, "--network", network, harness.Image)
		return name
	}
	create := func(t *testing.T, name, subnet string, flags ...string) {
		t.Helper()
		id := o.Send(t, "POST", "networks", `{"network": {"project_id": "lab", "name": %q}}`, name)
		o.Send(t, "POST", "subnets", `{"subnet": {"project_id": "lab", "network_id": %q, %s}}`, id, subnet)
		flags = append(flags, "--ipam-opt", "server="+url, "--ipam-opt", "server.network="+name, "--ipam-opt", "server.spare=0")
		must(t, append([]string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, name}, flags...)...)
	}

	t.Run("IPv6", func(t *testing.T) {
		if harness.Suite.Version.Major < 28 {
			t.Skip("--ipv4=false needs Docker 28")
		}
		for _, a := range []string{"2001:db8:71::/64", "2001:db8:72::ffff/64", "fe80::1/64", beyond + "/128"} {
			l.Client.Net(t, "ip", "addr", "add", a, "dev", "lan0", "nodad")
		}
		hasRoute := func(route string) {
			t.Helper()
			if routes := e.Must(t, "exec", "web", "ip", "-6", "route"); !strings.Contains(routes, route) {
				t.Fatalf("no route %q in\n%s", route, routes)
			}
		}
		ping := func() error {
			_, err := e.Docker("exec", "web", "ping", "-c", "1", "-W", "2", beyond)
			return err
		}
		macvlan := []string{"--ipv6", "--ipv4=false", "-o", "mode=macvlan", "-o", "parent=lan0"}

		// The engine does not learn a subnet in which the host has an address.
		e.Net(t, "ip", "addr", "add", "2001:db8:71::ffff/64", "dev", "lan0", "nodad")
		create(t, "anycast", `"ip_version": 6, "cidr": "2001:db8:71::/64"`, macvlan...)
		must(t, "start", container(t, "web", "anycast"))
		hasRoute("default via 2001:db8:71:: dev eth0")
		waittest.For(t, "ping through the subnet's own address", ping)

		create(t, "link-local", `"ip_version": 6, "cidr": "2001:db8:72::/64", "gateway_ip": "fe80::1",
			"host_routes": [{"destination": "2001:db8:98::/64", "nexthop": "fe80::1"}]`, macvlan...)
		must(t, "network", "connect", "--gw-priority", "1", "link-local", "web")
		hasRoute("default via fe80::1 dev eth1")
		hasRoute("2001:db8:98::/64 via fe80::1 dev eth1")
		waittest.For(t, "ping through the link-local address", ping)

		// A further network has the same gateway. weft network restore requests it as --gateway does here.
		create(t, "switch", `"ip_version": 6, "cidr": "2001:db8:73::/64", "gateway_ip": "fe80::1"`,
			"--ipv6", "--ipv4=false", "-o", "bridge=ovs:br-int", "--subnet", "2001:db8:73::/64", "--gateway", "2001:db8:73::")
		must(t, "network", "connect", "switch", "web")
		e.Must(t, "network", "disconnect", "anycast", "web")
		e.Must(t, "network", "disconnect", "link-local", "web")
		hasRoute("default via fe80::1 dev eth2")
	})

	t.Run("FailedBinding", func(t *testing.T) {
		create(t, "office", `"ip_version": 4, "cidr": "10.77.0.0/24"`, "-o", "bridge=ovs:br-int")
		if _, err := o.Curl("-X", "DELETE", neutron+"/v2.0/agents/"+o.List(t, "agents", "")[0].ID); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"first", "second"} {
			// If Neutron's answer is late, the container starts as it does during an outage.
			waittest.For(t, "the refusal of the "+name+" container on a host without an agent", func() error {
				err := try(t, "start", container(t, name, "office"))
				if err == nil {
					e.Must(t, "rm", "-f", name)
					return errors.New("it has started")
				}
				if !strings.Contains(err.Error(), "binding_failed") {
					t.Error(err)
				}
				return nil
			})
		}

		// A macvlan network needs no agent.
		l.Client.Net(t, "ip", "addr", "add", "10.78.0.1/24", "dev", "lan0")
		create(t, "provider", `"ip_version": 4, "cidr": "10.78.0.0/24"`, "-o", "mode=macvlan", "-o", "parent=lan0")
		must(t, "start", container(t, "third", "provider"))
		waittest.For(t, "ping the provider's router", func() error {
			_, err := e.Docker("exec", "third", "ping", "-c", "1", "-W", "2", "10.78.0.1")
			return err
		})
	})

	e.CheckIdle(t)
	e.RemoveAll(t)
	waittest.For(t, "no port is left", func() error {
		if ports := o.List(t, "ports", ""); len(ports) > 0 {
			return fmt.Errorf("%+v", ports)
		}
		return nil
	})
	e.CheckClean(t)
}
