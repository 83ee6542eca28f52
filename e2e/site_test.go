//go:build e2e && site

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// logIn waits until Keystone and Neutron serve, and gets the administrator's token.
func logIn(t *testing.T, o *harness.OpenStack) {
	t.Helper()
	harness.WaitLong(t, "Neutron", func() (err error) {
		if _, err = o.Curl("http://127.0.0.1:9696/"); err != nil {
			return err
		}
		o.Token, err = o.Curl("-o", os.DevNull, "-w", "%header{x-subject-token}", "http://127.0.0.1:5000/v3/auth/tokens", "-d", `{"auth": {
			"identity": {"methods": ["password"], "password": {"user": {"name": "admin", "domain": {"id": "default"}, "password": "admin"}}},
			"scope": {"project": {"name": "admin", "domain": {"id": "default"}}}}}`)
		return err
	})
}

// addHost makes a host a chassis of OVN.
func addHost(t *testing.T, o *harness.OpenStack, e *harness.Engine) *harness.VSwitch {
	t.Helper()
	v := e.StartOVS(t, "br-int")
	v.Ctl(t, "set", "bridge", "br-int", "fail_mode=secure", "--", "set", "open", ".", "external_ids:system-id="+e.Name,
		"external_ids:ovn-remote=tcp:"+harness.Cloud4+":6642", "external_ids:ovn-encap-type=geneve", "external_ids:ovn-encap-ip="+harness.Host4,
		"external_ids:ovn-bridge-datapath-type=netdev")
	v.Daemon(t, "env", "OVN_RUNDIR="+v.Dir, "OVN_LOGDIR="+v.Dir, "PATH="+o.Tree+"/usr/bin:/usr/bin", "ovn-controller")
	v.AdmitPlugin(t)
	waittest.For(t, "Neutron knows the host", func() error {
		if len(o.List(t, "agents", "host="+e.Name)) == 0 {
			return errors.New("no agent")
		}
		return nil
	})
	return v
}

// TestSite runs containers of a real engine on ports of Neutron, which OVN wires.
func TestSite(t *testing.T) {
	begun := time.Now()
	step := func(what string) { harness.Note("TestSite: after %5.1f s, %s", time.Since(begun).Seconds(), what) }
	l := harness.NewLAN(t)
	o := harness.NewOpenStack(t, l, "site", harness.Cloud4)
	e := l.Host(t, "host", []string{harness.Host4 + "/24"}, nil, func(*harness.Engine) {})
	e.InstallPlugin(t, "engine.source="+e.Socket()) // The plugin needs the socket to learn container names.
	logIn(t, o)
	url := o.ServeAddresses(t, e, []string{"OS_AUTH_URL=http://127.0.0.1:5000/v3", "OS_USERNAME=admin", "OS_PASSWORD=admin", "OS_PROJECT_NAME=admin",
		"OS_USER_DOMAIN_NAME=Default", "OS_PROJECT_DOMAIN_NAME=Default"})
	v := addHost(t, o, e)
	network := o.Send(t, "POST", "networks", `{"network": {"name": "office"}}`)
	o.Send(t, "POST", "subnets", `{"subnet": {"network_id": %q, "ip_version": 4, "cidr": "10.77.0.0/24", `+
		`"allocation_pools": [{"start": "10.77.0.10", "end": "10.77.0.99"}]}}`, network)
	for name, rule := range map[string]string{"ping": `"protocol": "icmp"`, "web": `"protocol": "tcp", "port_range_min": 80, "port_range_max": 80`} {
		group := o.Send(t, "POST", "security-groups", `{"security_group": {"name": %q}}`, name)
		o.Send(t, "POST", "security-group-rules", `{"security_group_rule": {"security_group_id": %q, "direction": "ingress", %s}}`, group, rule)
	}
	step("the cloud and the host are ready")

	options := []string{"-o", "bridge=ovs:br-int", "--ipam-opt", "server=" + url, "--ipam-opt", "server.spare=2"}
	e.WeftNetwork(t, "office", append(options, "--ipam-opt", "server.network=office")...)
	step("the Docker network exists")

	// run starts a container, and returns its port once that is active.
	run := func(name, groups string, flags ...string) (p harness.NeutronRecord, address string) {
		t.Helper()
		if groups != "" {
			groups = ",driver-opt=server.security_groups=" + groups
		}
		e.Run(t, name, append(flags, "--network", "name=office"+groups, "--cap-add", "NET_ADMIN")...)
		step(name + " runs")
		waittest.For(t, "the port of "+name+" is active", func() error {
			found := o.List(t, "ports", "name="+name)
			if len(found) != 1 || found[0].Status != "ACTIVE" {
				return fmt.Errorf("%+v", found)
			}
			p = found[0]
			return nil
		})
		step("its port has its name and is active")
		address = p.FixedIPs[0].Address
		has := e.Must(t, "exec", name, "ip", "addr")
		if !strings.Contains(has, " "+address+"/24") || !strings.Contains(has, p.MAC) || !strings.Contains(has, "mtu 1442") || p.Host != e.Name {
			t.Errorf("the port is %+v, and %s has\n%s", p, name, has)
		}
		return p, address
	}
	pings := func(from, to string, flags ...string) func() error {
		return func() error {
			_, err := e.Docker(append([]string{"exec", from, "ping", "-c", "1", "-W", "2", to}, flags...)...)
			return err
		}
	}
	fetches := func(from, to string) func() error {
		return func() error {
			out, err := e.Docker("exec", from, "/probe", "dial", "-timeout", "2s", "tcp", to+":80")
			if err == nil && !strings.Contains(out, `"web"`) {
				err = errors.New(out)
			}
			return err
		}
	}
	one, _ := run("one", "")
	_, web := run("web", "ping")
	waittest.For(t, "ping", pings("one", web))

	const forged = "10.77.0.200"
	e.Must(t, "exec", "one", "ip", "addr", "add", forged+"/32", "dev", "eth0")
	if pings("one", web, "-I", forged)() == nil {
		t.Error("a forged address passes port security")
	}
	o.Send(t, "PUT", "ports/"+one.ID, `{"port": {"allowed_address_pairs": [{"ip_address": %q}]}}`, forged)
	waittest.For(t, "the same address once Neutron allows it", pings("one", web, "-I", forged))

	if fetches("one", web)() == nil {
		t.Error("port 80 is open without its security group")
	}
	e.Must(t, "rm", "-f", "web")
	waittest.For(t, "the port of a removed container loses its name", func() error {
		if found := o.List(t, "ports", "name=web"); len(found) > 0 {
			return fmt.Errorf("%+v", found)
		}
		return nil
	})
	step("ping and port security are checked")
	_, web = run("web", "ping+web")
	waittest.For(t, "port 80 with its security group", fetches("one", web))
	e.Must(t, "restart", "web")
	waittest.For(t, "port 80 after a restart", fetches("one", e.Addresses(t, "web", "office")[0]))
	o.Net(t, "nft", "add table ip deaf; add chain ip deaf in { type filter hook input priority 0; }; add rule ip deaf in tcp dport 8443 drop")
	order := []string{"one", "web"} // The order is sorted so that the containers swap addresses.
	slices.SortFunc(order, func(a, b string) int { return cmp.Compare(e.Address(t, b, "office"), e.Address(t, a, "office")) })
	before := e.Address(t, "web", "office")
	e.Must(t, "stop", "-t", "0", "one", "web")
	for _, name := range order {
		e.Must(t, "start", name)
	}
	if e.Address(t, "web", "office") == before && harness.Suite.Version.Major < 29 {
		t.Errorf("web has %s again, so its labels were on record", before)
	}
	o.Net(t, "nft", "delete table ip deaf")
	waittest.For(t, "port 80 after a restart without weft-ipam", fetches("one", e.Addresses(t, "web", "office")[0]))
	step("restarts are checked")
	_, fixed := run("fixed", "", "--mac-address", "02:00:00:00:00:2a")
	waittest.For(t, "ping to the user's MAC address", pings("one", fixed))
	err := e.TryRun("typo", "--network", "name=office,driver-opt=server.security_groups=wep")
	if err == nil || !strings.Contains(err.Error(), `no security group "wep"`) {
		t.Errorf("a container with an unknown security group: %v", err)
	}
	e.WeftNetwork(t, "new", append(options, "--subnet", "10.78.0.0/24")...)
	if found := o.List(t, "subnets", "cidr=10.78.0.0/24"); len(found) != 1 {
		t.Errorf("a new network has the subnets %+v", found)
	}
	e.Refuses(t, []string{"without --ipv6"}, slices.Concat([]string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver}, options,
		[]string{"--ipam-opt", "server.network=both", "--subnet", "10.79.0.0/24", "--ipv6", "--subnet", "fd00:79::/64", "both"})...)
	e.CheckIdle(t)
	step("the other cases are checked")

	e.RemoveAll(t)
	waittest.For(t, "only what the site had is left", func() error {
		ports, networks := o.List(t, "ports", "device_owner=compute:weft&device_owner=weft:claim"), o.List(t, "networks", "")
		if plugged := v.Ctl(t, "list-ports", "br-int"); len(ports) > 0 || plugged != "" || len(networks) != 1 || networks[0].ID != network {
			return fmt.Errorf("ports %+v, in the switch %q, networks %+v", ports, plugged, networks)
		}
		return nil
	})
	step("nothing is left")
	e.CheckClean(t)
}
