package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// fake is a plugin that records the calls that it receives.
type fake struct {
	has    map[string]bool
	refuse string // the call that fails
	lines  []string
	marked []string // the calls that were marked by plugin.WithRunningContainers
	// restoring is set between BeginRestore and EndRestore.
	restoring bool
}

func (f *fake) say(format string, args ...any) {
	f.lines = append(f.lines, fmt.Sprintf(format, args...))
}

func (f *fake) call(ctx context.Context, path string, req, resp any) error {
	b, err := json.Marshal(req)
	if err != nil {
		return err
	}
	name := path[strings.LastIndex(path, ".")+1:]
	f.say("%s %s", name, b)
	if plugin.HasRunningContainers(ctx) {
		f.marked = append(f.marked, name)
	}
	if name == f.refuse {
		return errors.New("refused")
	}
	var r struct{ PoolID, Pool, Address string }
	_ = json.Unmarshal(b, &r)
	answer := map[string]any{}
	switch path {
	case plugin.PathRequestPool:
		answer["Pool"] = r.Pool
		if r.Pool == "" { // the subnet comes from the LAN's DHCP server
			answer["Pool"], answer["Data"] = "0.0.0.0/0", map[string]string{plugin.RequestAddressGateway: "10.0.0.1/24"}
		}
		answer["PoolID"] = "weft-local," + r.Pool
	case plugin.PathRequestAddress:
		pool := netip.MustParsePrefix(strings.Split(r.PoolID, ",")[1])
		if r.Address == "" {
			r.Address = pool.Addr().Next().String()
		}
		answer["Address"] = fmt.Sprintf("%s/%d", r.Address, pool.Bits())
	case plugin.PathGwAllocCheck:
		answer["SkipIPv4"] = true
	}
	b, err = json.Marshal(answer)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, resp)
}

func (f *fake) Has(network, endpoint string) bool            { return f.has[network+endpoint] }
func (f *fake) HasAddress(_ netip.Prefix, a netip.Addr) bool { return f.has[a.String()] }
func (f *fake) LostItsEndpoint(string, netip.Prefix) bool    { return false }
func (f *fake) HasPool(netip.Prefix) bool                    { return f.has["pool"] }
func (f *fake) BeginRestore()                                { f.restoring = true }
func (f *fake) EndRestore()                                  { f.restoring = false }
func (f *fake) Expect(netip.Prefix)                          {}
func (f *fake) MarkProbed(_ string, addrs []netip.Addr)      { f.say("vouch %v", addrs) }
func (f *fake) Reconcile(context.Context) ([]string, error)  { return nil, nil }
func (f *fake) Adopt(_ context.Context, req plugin.CreateEndpointRequest, sandbox string, _ bool) error {
	f.say("adopt %s %+v %v in %s", req.EndpointID, *req.Interface, req.Options["group"], sandbox)
	if !f.restoring {
		return errors.New("repair may have removed the container's route")
	}
	if f.refuse == "Adopt" {
		return errors.New("refused")
	}
	if req.EndpointID == "stopped" {
		return plugin.ErrInterfaceGone
	}
	return nil
}

func (f *fake) AdoptGateway(context.Context, string, string, netip.Addr) error { return nil }

func (f *fake) PoolID(req ipam.RequestPoolRequest, _ []netip.Addr) (string, error) {
	if f.refuse == "PoolID" {
		return "", errors.New("refused")
	}
	for name, value := range req.Options { // the tests pass at most one option
		return name + "=" + value + "," + req.Pool, nil
	}
	return req.AddressSpace + "," + req.Pool, nil
}

func (f *fake) Unchecked(_ context.Context, endpoints []string) (bool, error) {
	return slices.Contains(endpoints, "former"), nil
}

func (f *fake) Uncheck(_ context.Context, network string) error {
	f.say("uncheck %s", network)
	return nil
}

func (f *fake) Publish(_ context.Context, req plugin.ProgramExternalRequest, exit bool) ([]string, error) {
	if list, err := plugin.ParsePortMap(req.Options); err != nil || len(list) > 0 {
		f.say("publish %s %d %t", req.EndpointID, list[0].HostPort, exit)
	}
	return nil, nil
}

// Each case has a network as Docker 20.10 or 28.5 describes it, and the calls that must recreate it.
func TestRestoreReplaysTheEngineCalls(t *testing.T) {
	const id = `"Id":"n1","Name":"blue","Scope":"local","Driver":"weft:latest"`
	const web = `{"Name":"web","Sandbox":"/ns","EndpointID":"e1","NetworkID":"n1","IPAddress":"10.0.0.9","IPPrefixLen":24,` +
		`"Gateway":"10.0.0.254","MacAddress":"02:42:0a:00:00:09","DriverOpts":{"group":"web"}`
	for name, c := range map[string]struct {
		network string
		has     []string
		refuse  string
		want    []string
		done    string
	}{
		"with a subnet": {
			network: `{` + id + `,"EnableIPv6":true,"Internal":true,"Options":{"mtu":"1400"},"IPAM":{"Driver":"weft:latest","Options":{"keep":"1h"},"Config":[
				{"Subnet":"10.0.0.0/24","IPRange":"10.0.0.128/25","AuxiliaryAddresses":{"x":"10.0.0.5"}},{"Subnet":"fd00::/64","Gateway":"fd00::1"}]}}`,
			want: []string{
				`RequestPool {"AddressSpace":"weft-local","Pool":"10.0.0.0/24","SubPool":"10.0.0.128/25","Options":{"keep":"1h"},"V6":false}`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"","Options":{"RequestAddressType":"com.docker.network.gateway"}}`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.5","Options":null}`,
				`RequestPool {"AddressSpace":"weft-local","Pool":"fd00::/64","SubPool":"","Options":{"keep":"1h"},"V6":true}`,
				`RequestAddress {"PoolID":"weft-local,fd00::/64","Address":"fd00::1","Options":{"RequestAddressType":"com.docker.network.gateway"}}`,
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":true,"com.docker.network.generic":{"mtu":"1400"},"com.docker.network.internal":true,"weft.restored":true},"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.0.0.0/24","Gateway":"10.0.0.1/24","AuxAddresses":{"x":"10.0.0.5/24"}}],"IPv6Data":[{"AddressSpace":"weft-local","Pool":"fd00::/64","Gateway":"fd00::1/64","AuxAddresses":null}]}`,
			},
			done: "created, 0 running",
		},
		"running containers": {
			network: `{` + id + `,"IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]},"Containers":[` + web + `},` +
				strings.ReplaceAll(web, "e1", "e2") + `,"Named":true,"IPAMConfig":{"IPv4Address":"10.0.0.9"}}]}`,
			want: []string{
				`RequestPool {"AddressSpace":"weft-local","Pool":"10.0.0.0/24","SubPool":"","Options":null,"V6":false}`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.254","Options":{"RequestAddressType":"com.docker.network.gateway"}}`,
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.0.0.0/24","Gateway":"10.0.0.254/24","AuxAddresses":null}],"IPv6Data":null}`,
				`vouch [10.0.0.9]`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"weft.chosen":""}}`,
				`adopt e1 {Address:10.0.0.9/24 AddressIPv6: MacAddress:02:42:0a:00:00:09} web in /ns`,
				`vouch [10.0.0.9]`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"com.docker.network.endpoint.name":"web"}}`,
				`adopt e2 {Address:10.0.0.9/24 AddressIPv6: MacAddress:02:42:0a:00:00:09} web in /ns`,
			},
			done: "created, 2 running",
		},
		"a port, and senders that nobody checked": {
			network: `{` + id + `,"IPAM":{"Driver":"default"},"Containers":[` + strings.ReplaceAll(web, "e1", "former") +
				`,"Exit":true,"Ports":[{"Proto":6,"Port":80,"HostPort":8080}]}]}`,
			want: []string{
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":null,"IPv6Data":null}`,
				`uncheck n1`,
				`vouch [10.0.0.9]`,
				`adopt former {Address:10.0.0.9/24 AddressIPv6: MacAddress:02:42:0a:00:00:09} web in /ns`,
				`publish former 8080 true`,
			},
			done: "created, 1 running",
		},
		"known, one container is not": {
			network: `{` + id + `,"IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]},"Containers":[` + web + `},` +
				strings.ReplaceAll(web, "e1", "e2") + `}]}`,
			has: []string{"n1", "n1e2"},
			want: []string{
				`vouch [10.0.0.9]`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"weft.chosen":""}}`,
				`adopt e1 {Address:10.0.0.9/24 AddressIPv6: MacAddress:02:42:0a:00:00:09} web in /ns`,
			},
			done: "1 running",
		},
		"addresses of Docker, without a gateway": {
			network: `{` + id + `,"EnableIPv4":true,"IPAM":{"Driver":"default","Config":[{"Subnet":"10.0.0.0/24"}]}}`,
			want: []string{
				`GwAllocCheck {"Options":{"com.docker.network.enable_ipv4":true,"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true}}`,
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv4":true,"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":[{"AddressSpace":"","Pool":"10.0.0.0/24","Gateway":"","AuxAddresses":null}],"IPv6Data":null}`,
			},
			done: "created, 0 running",
		},
		"addresses of Docker, in a range": {
			network: `{` + id + `,"IPAM":{"Driver":"default","Config":[{"Subnet":"10.0.0.0/24","IPRange":"10.0.0.64/26"}]}}`,
			want: []string{
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":[{"AddressSpace":"","Pool":"10.0.0.0/24","Gateway":"10.0.0.64/24","AuxAddresses":null}],"IPv6Data":null}`,
			},
			done: "created, 0 running",
		},
		"containers that leave by another router": {
			network: `{` + id + `,"IPAM":{"Driver":"default",` +
				`"Config":[{"Subnet":"10.0.0.0/24","AuxiliaryAddresses":{"DefaultGatewayIPv4":"10.0.0.254"}}]},"Containers":[` +
				web + `}]}`,
			want: []string{
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":[{"AddressSpace":"","Pool":"10.0.0.0/24","Gateway":"10.0.0.1/24","AuxAddresses":{"DefaultGatewayIPv4":"10.0.0.254/24"}}],"IPv6Data":null}`,
				`vouch [10.0.0.9]`,
				`adopt e1 {Address:10.0.0.9/24 AddressIPv6: MacAddress:02:42:0a:00:00:09} web in /ns`,
			},
			done: "created, 1 running",
		},
		"a router that an earlier release ignored": {
			network: `{` + id + `,"IPAM":{"Driver":"default",` +
				`"Config":[{"Subnet":"10.0.0.0/24","AuxiliaryAddresses":{"DefaultGatewayIPv4":"10.0.0.7"}}]},"Containers":[` +
				web + `}]}`,
			want: []string{
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":[{"AddressSpace":"","Pool":"10.0.0.0/24","Gateway":"10.0.0.254/24","AuxAddresses":{"DefaultGatewayIPv4, not in use":"10.0.0.7/24"}}],"IPv6Data":null}`,
				`vouch [10.0.0.9]`,
				`adopt e1 {Address:10.0.0.9/24 AddressIPv6: MacAddress:02:42:0a:00:00:09} web in /ns`,
			},
			done: "created, 1 running",
		},
		"a LAN with DHCP": {
			network: `{` + id + `,"IPAM":{"Driver":"weft:latest","Options":{"dhcp":"eth0"},"Config":[{"Subnet":"0.0.0.0/0"}]}}`,
			want: []string{
				`RequestPool {"AddressSpace":"weft-local","Pool":"","SubPool":"","Options":{"dhcp":"eth0"},"V6":false}`,
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":[{"AddressSpace":"weft-local","Pool":"0.0.0.0/0","Gateway":"10.0.0.1/24","AuxAddresses":null}],"IPv6Data":null}`,
			},
			done: "created, 0 running",
		},
		"another driver's": {
			network: `{"Id":"n1","Driver":"bridge","IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]},"Containers":[` + web + `}]}`,
			want: []string{
				`RequestPool {"AddressSpace":"weft-local","Pool":"10.0.0.0/24","SubPool":"","Options":null,"V6":false}`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.254","Options":{"RequestAddressType":"com.docker.network.gateway"}}`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"weft.chosen":""}}`,
			},
			done: "created, 1 running",
		},
		"more of another driver's": {
			network: `{"Id":"n1","Driver":"bridge","IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]},` +
				`"Pools":["weft-local,10.0.0.0/24"],"Containers":[` +
				web + `}]}`,
			has:  []string{"pool"},
			want: []string{`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"weft.chosen":""}}`},
			done: "1 running",
		},
		"another driver's, and known": {
			network: `{"Id":"n1","Driver":"bridge","IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]}}`, has: []string{"pool"},
		},
		"another driver's, and known without a container's address": {
			network: `{"Id":"n1","Driver":"bridge","IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]},"Containers":[` + web + `},` +
				strings.ReplaceAll(web, "0.9", "0.8") + `}]}`,
			has:  []string{"pool", "10.0.0.8"},
			want: []string{`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"weft.chosen":""}}`},
			done: "1 running",
		},
		"an address is refused": { // a later attempt will get the address
			network: `{` + id + `,"IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]},"Containers":[` + web + `}]}`,
			has:     []string{"n1"}, refuse: "RequestAddress",
			want: []string{`vouch [10.0.0.9]`, `RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"weft.chosen":""}}`},
		},
		"a container has stopped since it was listed": {
			network: `{` + id + `,"IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]},
				"Containers":[` + strings.ReplaceAll(web, "e1", "stopped") + `}]}`,
			has: []string{"n1"},
			want: []string{
				`vouch [10.0.0.9]`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9","Options":{"weft.chosen":""}}`,
				`adopt stopped {Address:10.0.0.9/24 AddressIPv6: MacAddress:02:42:0a:00:00:09} web in /ns`,
				`ReleaseAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"10.0.0.9"}`,
			},
		},
		"a swarm's": {
			network: `{"Id":"n1","Scope":"swarm","Driver":"weft:latest","Options":{"vni":"7"},"IPAM":{"Driver":"default"}}`,
			want:    []string{`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{"vni":"7"},"weft.restored":true},"IPv4Data":null,"IPv6Data":null}`},
			done:    "created, 0 running",
		},
		"refused": {
			network: `{` + id + `,"IPAM":{"Driver":"weft:latest","Config":[{"Subnet":"10.0.0.0/24"}]}}`, refuse: "CreateNetwork",
			want: []string{
				`RequestPool {"AddressSpace":"weft-local","Pool":"10.0.0.0/24","SubPool":"","Options":null,"V6":false}`,
				`RequestAddress {"PoolID":"weft-local,10.0.0.0/24","Address":"","Options":{"RequestAddressType":"com.docker.network.gateway"}}`,
				`CreateNetwork {"NetworkID":"n1","Options":{"com.docker.network.enable_ipv6":false,"com.docker.network.generic":{},"weft.restored":true},"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.0.0.0/24","Gateway":"10.0.0.1/24","AuxAddresses":null}],"IPv6Data":null}`,
				`ReleasePool {"PoolID":"weft-local,10.0.0.0/24"}`,
			},
			done: "refused",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fake{has: map[string]bool{}, refuse: c.refuse}
			for _, h := range c.has {
				f.has[h] = true
			}
			var n Network
			if err := json.Unmarshal([]byte(c.network), &n); err != nil {
				t.Fatal(err)
			}
			n.Plugin = "weft:latest"
			r := &Restorer{Call: f.call, Driver: func(string) (Driver, error) { return f, nil }}
			sent, err := json.Marshal(n) // encode the network as `weft network restore` sends it
			if err != nil {
				t.Fatal(err)
			}
			res, err := r.Answer(t.Context(), sent)
			done := ""
			if err != nil {
				done = err.Error()
			} else if r := res.(Result); r.Created {
				done = fmt.Sprintf("created, %d running", r.Running)
			} else if r.Running > 0 {
				done = fmt.Sprintf("%d running", r.Running)
			}
			if done != c.done {
				t.Errorf("%q, want %q", done, c.done)
			}
			if diff := cmp.Diff(c.want, f.lines); diff != "" {
				t.Errorf("calls (-want +got):\n%s", diff)
			}
		})
	}
}

// The oldest network comes first. Networks of other drivers, config-only networks, and swarm networks without a local
// container are left out.
func TestLostListsWeftNetworksOldestFirst(t *testing.T) {
	var e engine.Engine
	err := json.Unmarshal([]byte(`{"Networks":[
		{"Id":"young","Driver":"weft:latest","Created":"2026-01-02T00:00:00Z"},{"Id":"old","Driver":"weft:latest","Created":"2026-01-01T00:00:00Z"},
		{"Id":"bridge","Driver":"bridge"},{"Id":"settings","Driver":"weft:latest","ConfigOnly":true},{"Id":"swarms","Driver":"weft:latest","Scope":"swarm"},
		{"Id":"addresses","Driver":"bridge","Created":"2026-01-03T00:00:00Z","IPAM":{"Driver":"weft:latest"}}],
		"Containers":[{"Name":"ended","State":{"Status":"exited"},"NetworkSettings":{"Networks":{"old":{"EndpointID":"e1","NetworkID":"old"}}}}]}`), &e)
	if err != nil {
		t.Fatal(err)
	}
	list, err := Lost(t.Context(), &e, "weft:latest")
	var ids []string
	for _, n := range list {
		ids = append(ids, n.ID)
		if len(n.Containers) > 0 {
			t.Errorf("%s has a container that does not run", n.ID)
		}
	}
	if want := []string{"old", "young", "addresses"}; err != nil || !slices.Equal(ids, want) {
		t.Errorf("%v, %v, want %v", ids, err, want)
	}
}

// Two containers have the same address, and only one can keep it. The remedy starts the container with the static
// address first.
func TestDuplicateAddressesGetARemedy(t *testing.T) {
	on := func(name, addr, chosen string) Container {
		config := engine.FixedAddresses{IPv4Address: chosen}
		return Container{Name: name, IPv4: netip.MustParseAddr(addr), Bits4: 24, IPAMConfig: config}
	}
	n := Network{Containers: []Container{
		on("old", "10.0.0.9", ""), on("alone", "10.0.0.8", ""), on("new", "10.0.0.9", "10.0.0.9"),
		on("a", "10.0.0.7", "10.0.0.7"), on("b", "10.0.0.7", "10.0.0.7"),
	}}
	n.findClashes()
	both, one := "docker stop new old, then docker start new old", "create one of them again with another one"
	for i, want := range []string{both, "type docker restart alone", both, one, one} {
		if got := n.Containers[i].failed(errors.New("no")); !strings.HasSuffix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
	for name, want := range map[string]string{
		"job":                             "save their data",
		"web.1.x0f4k2m9q7w1e5r8t3y6u0i2o": "then docker start old; docker service update --force web",
	} {
		n.Containers = []Container{on("old", "10.0.0.9", ""), on(name, "10.0.0.9", "")}
		n.Containers[1].AutoRemove = name == "job"
		n.findClashes()
		if got := n.Containers[0].Clash; !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestRestoreEndsWithLastBatchOrFailure(t *testing.T) {
	for _, c := range []struct {
		more      bool
		refuse    string
		restoring bool
	}{
		{more: false},
		{more: true, restoring: true},
		{more: true, refuse: "CreateNetwork"},
	} {
		f := &fake{refuse: c.refuse}
		r := Restorer{Call: f.call, Driver: func(string) (Driver, error) { return f, nil }}
		_, err := r.Network(t.Context(), Network{ID: "n", Driver: "weft", Plugin: "weft", More: c.more})
		if (err != nil) != (c.refuse != "") || f.restoring != c.restoring {
			t.Errorf("%+v: restoring is %t, error %v", c, f.restoring, err)
		}
	}
}
