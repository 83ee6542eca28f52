package infoblox_test

import (
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/infoblox"
	lt "github.com/weftnet/weft/contrib/weft-ipam/ledger/ledgertest"
	"github.com/weftnet/weft/internal/ipamapi"
)

func TestEmulatedInfobloxPassesLedgerSuite(t *testing.T) {
	t.Parallel()
	lt.Run(t, map[string]string{"view": "red zone"}, emulated)
}

func TestEmulatedFaultsOfInfobloxAreRecovered(t *testing.T) {
	t.Parallel()
	lt.RunFaults(t, map[string]string{"view": "red zone"}, emulated)
}

func emulated(t *testing.T) lt.Emulator {
	t.Helper()
	return emulate(t)
}

func TestEmulatedInfobloxRecordsDescribeContainers(t *testing.T) {
	t.Parallel()
	s := lt.Start(t, emulate(t))
	const ours, mac = `"Cost Center":{"value":"R+D"},`, "02:00:00:00:00:01"
	q := ipamapi.Request{Host: "a", HostName: "alpha", Key: "1", NetworkName: "blue", PrefixLength: 24}
	for key, words := range map[string]string{
		"ea.Floor": "define it there", "ea.VLAN": "want an integer", "ea.Weft_Host": "does not set itself", "view": "comma",
	} {
		q.Options = map[string]string{key: "x,y"}
		s.Refused(lt.Network, q, words)
	}
	options := map[string]string{"ea.Cost_Center": "R+D", "ea.VLAN": "7"}
	q.Options = options
	q.Network = s.Must(lt.Network, q).Network
	s.Shows(`"network":"10.2.1.0/24"`, ours+`"Network Name":{"value":"blue"},"VLAN":{"value":7}`)
	first := s.Must(lt.Take, q).Address
	q.Key = "2"
	second := s.Must(lt.Take, q).Address

	bind := ipamapi.Request{Host: "a", HostName: "alpha", Network: q.Network, Address: first, Endpoint: "e", Name: "web", MAC: mac}
	s.Must(lt.Bind, bind)
	s.Shows(`"10.2.1.2"`, ours, `"mac":"`+mac+`","match_client":"MAC_ADDRESS","name":"web"`, "on alpha")
	bind.Address, bind.Name = second, strings.Repeat("x", 300) // bind a second address to the same MAC address
	s.Must(lt.Bind, bind)
	s.Shows(`"10.2.1.3"`, `"RESERVED","name":"xxx`)
	bind.Address, bind.Endpoint = first, ""
	s.Must(lt.Bind, bind)
	s.Shows(`"10.2.1.2"`, `"spare on alpha"`, `"mac":"`+zeroMAC+`","match_client":"RESERVED","name":""`)

	q = ipamapi.Request{Host: "a", Key: "6", NetworkName: "blue", PrefixLength: 64, IPv6: true, Options: options}
	q.Network = s.Must(lt.Network, q).Network
	s.Must(lt.Bind, ipamapi.Request{Host: "a", Network: q.Network, Address: s.Must(lt.Take, q).Address, Endpoint: "e", Name: "web", MAC: mac})
	s.Shows(`"fd00:2:0:1::2"`, ours, `"name":"web"`, mac)
}

func TestEmulatedInfobloxRouterAndLeasesAreRespected(t *testing.T) {
	t.Parallel()
	e := emulate(t)
	e.plant("network", object{"network_view": "default", "network": "10.7.0.0/24", "options": []object{
		{"name": "dhcp-lease-time", "num": 51, "value": "43200", "use_option": false},
		{"name": "routers", "num": 3, "value": "10.7.0.254,10.7.0.253", "use_option": true},
	}})
	leased := netip.MustParseAddr("10.7.0.9")
	e.plantAddress("LEASE", "default", leased)
	s := lt.Start(t, e)
	n := s.Must(lt.Network, ipamapi.Request{Host: "a", Key: "n", Subnet: lt.P("10.7.0.0/24")})
	if n.Gateway.String() != "10.7.0.254" {
		t.Errorf("the gateway is %s, want the first router", n.Gateway)
	}
	s.Shows(`"10.7.0.254"`, "RESERVED")
	s.Refused(lt.Take, ipamapi.Request{Host: "a", Key: "k", Network: n.Network, Address: leased}, "not free")
}

// The emulator fails the test if deleting a network also deletes a foreign range, fixed address or host record.
func TestEmulatedInfobloxKeepsNetworkInUse(t *testing.T) {
	t.Parallel()
	for _, p := range []netip.Prefix{lt.P("10.2.9.0/24"), lt.P("fd00:2:0:9::/64")} {
		for _, plant := range []func(*emulator){
			func(e *emulator) { e.plantRange(dhcpRange, "", span(p, 10, 19)) },
			func(e *emulator) { e.plantRange(reservedRange, "", span(p, 10, 19)) },
			func(e *emulator) { e.plantAddress(v6(p.Addr())+"fixedaddress", "default", lt.Nth(p, 7)) },
			func(e *emulator) { e.plantAddress("HOST", "default", lt.Nth(p, 1)) },
			func(e *emulator) {
				e.plantAddress("UNMANAGED", "default", lt.Nth(p, 7))
				e.plantAddress("HOST", "default", lt.Nth(p, 7))
			},
		} {
			e := emulate(t)
			s := lt.Start(t, e)
			q := ipamapi.Request{Host: "a", Key: "n", Subnet: p}
			s.Must(lt.Network, q)
			s.Locked(func() { plant(e) })
			s.Must(lt.Release, q)
			s.Shows(p.String(), `"extattrs":{"Weft Role":{"value":"network"}}`)
		}
	}
}

// A refused call leaves no network behind. A refusal of a late, repeated call must not release the host's addresses.
func TestEmulatedInfobloxRollsBackIfGatewayIsDenied(t *testing.T) {
	t.Parallel()
	e := emulate(t)
	e.denied = "fixedaddress"
	s := lt.Start(t, e)
	q := ipamapi.Request{Host: "a", Key: "n", PrefixLength: 24}
	s.Refused(lt.Network, q, "permission")

	s.Locked(func() { e.denied = "" })
	n := s.Must(lt.Network, q)
	s.Must(lt.Take, ipamapi.Request{Host: "a", Key: "k", Network: n.Network})
	q.Options = map[string]string{"gateway": lt.Nth(n.Subnet, 9).String()}
	s.Refused(lt.Network, q, "has gateway")
}

func TestEmulatedInfobloxOpenReportsMisconfiguration(t *testing.T) {
	t.Parallel()
	define := func(name, flags string) func(*emulator, *infoblox.Config) {
		return func(e *emulator, _ *infoblox.Config) {
			e.plant("extensibleattributedef", object{"name": name, "type": "STRING", "flags": flags})
		}
	}
	for want, change := range map[string]func(*emulator, *infoblox.Config){
		"401: Unauthorized; check INFOBLOX_USERNAME": func(_ *emulator, c *infoblox.Config) { c.Password = "wrong" },
		"that the grid master serves":                func(_ *emulator, c *infoblox.Config) { c.URL += "/wapi/v9.9" },
		`no network view "blue"`:                     func(_ *emulator, c *infoblox.Config) { c.View = "blue" },
		"no such network container":                  func(_ *emulator, c *infoblox.Config) { c.Containers = []netip.Prefix{lt.Plans[0].Lab} },
		"have a superuser define":                    func(e *emulator, _ *infoblox.Config) { e.denied = "extensibleattributedef" },
		"allow multiple values":                      define("Weft Users", ""),
		"turn its inheritance off":                   define("Weft Role", "I"),
		"":                                           func(_ *emulator, c *infoblox.Config) { c.URL += "/wapi/v2.12.3/" },
	} {
		e := emulate(t)
		h := httptest.NewServer(e)
		c := infoblox.Config{URL: h.URL, User: "weft", Password: password}
		change(e, &c)
		if _, err := infoblox.Open(t.Context(), c); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		h.Close()
	}
}
