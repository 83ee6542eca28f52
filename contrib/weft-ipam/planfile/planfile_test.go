package planfile

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

var (
	prefix = netip.MustParsePrefix
	addr   = netip.MustParseAddr
)

func content(t *testing.T, p *File) string {
	t.Helper()
	b, err := os.ReadFile(p.Path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestPlanErrorsNameTheFileAndTheCause(t *testing.T) {
	networks := func(s string) string { return `{"networks": [` + s + `]}` }
	for text, want := range map[string]string{
		"":                                    `line 1: unexpected end of JSON input; want JSON like`,
		"{\n\"ranges\":\n}":                   `line 3: invalid character '}'`,
		"{}\n{}":                              `line 2: invalid character '{' after top-level value`,
		`{"range": []}`:                       `unknown field "range"`,
		`{"ranges": [""]}`:                    `a range is empty`,
		`{"ranges": ["10.0.0.0"]}`:            `"10.0.0.0"`,
		networks(`null`):                      `network 1 has no subnet`,
		networks(`{"subnet": "10.0.0.1/24"}`): `it has host bits; write 10.0.0.0/24`,
		networks(`{"subnet": "10.0.0.0/16"}, {"subnet": "10.0.1.0/24"}`):                           `subnet 10.0.1.0/24: it overlaps 10.0.0.0/16`,
		networks(`{"subnet": "10.0.0.0/24", "name": "a"}, {"subnet": "10.0.1.0/24", "name": "a"}`): `is named a; rename one`,
		networks(`{"subnet": "10.0.0.0/24", "gateway": "10.0.1.1"}`):                               `gateway 10.0.1.1 is outside it`,
		networks(`{"subnet": "10.0.0.0/24", "routes": [{"destination": "10.9.0.0/16"}]}`):          `each route needs`,

		`[]`:                        `line 1: the plan: want an object in { }`,
		`{"ranges": "10.0.0.0/8"}`:  `line 1: ranges: want a list in [ ]`,
		`{"ranges": [8]}`:           `line 1: ranges.0: want text in quotes`,
		networks(`{"mtu": "1400"}`): `line 1: networks.0.mtu: want a whole number`,
		networks("\n" + `{"addresses": ["10.1.0.5"]}`): `line 2: networks.0.addresses: ` +
			`want an object like {"10.1.0.5": {"name": "printer"}}`,
		networks(`{"subnet": "10.0.0.0/24", "addresses": {"printer": {}}}`):  `"printer" is not an IP address`,
		networks(`{"gateway": "printer"}`):                                   `"printer" is not an address; write it like 10.20.0.5`,
		networks(`{"subnet": "10.0.0.0/33"}`):                                `"10.0.0.0/33" is not a subnet; write it like 10.20.0.0/24`,
		networks(`{"subnet": "10.0.0.0/24", "mtu": 14}`):                     `mtu 14: want 576 to 65535`,
		networks(`{"subnet": "10.0.0.0/24", "mtu": 65536}`):                  `mtu 65536: want 576 to 65535`,
		networks(`{"subnet": "fd00::/64", "mtu": 1279}`):                     `mtu 1279: want 1280 to 65535`,
		networks(`{"subnet": "10.0.0.0/24", "gateway": "10.0.0.0"}`):         `gateway 10.0.0.0 is the subnet's own or broadcast address`,
		networks(`{"subnet": "10.0.0.0/24", "gateway": "10.0.0.255"}`):       `gateway 10.0.0.255 is the subnet's own or broadcast address`,
		networks(`{"subnet": "10.0.0.0/24", "addresses": {"10.0.1.5": {}}}`): `address 10.0.1.5 is outside it`,
	} {
		p := planned(t, text)
		_, err := p.List(t.Context(), ipamapi.Request{Host: "a", Network: "10.0.0.0/24"})
		// Hosts must treat a mistake in the file as an outage, not a refusal, and keep their addresses.
		if err == nil || errors.As(err, new(server.Refusal)) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), p.Path) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestNetworkIsFoundCreatedOrRefused(t *testing.T) {
	for _, c := range []struct {
		q    ipamapi.Request
		want string // the expected network ID, or words of the expected refusal
	}{
		{ipamapi.Request{NetworkName: "lab", IPv6: true}, "fd20::/64"},
		{ipamapi.Request{NetworkName: "other", Subnet: prefix("10.20.0.0/24")}, "10.20.0.0/24"},
		{ipamapi.Request{PrefixLength: 24}, "10.20.1.0/24"},
		{ipamapi.Request{Subnet: prefix("10.20.9.0/24")}, "10.20.9.0/24"},
		{ipamapi.Request{NetworkName: "lab", Subnet: prefix("10.20.9.0/24")}, "lab has subnet 10.20.0.0/24, not 10.20.9.0/24"},
		{ipamapi.Request{Subnet: prefix("10.20.0.0/25")}, "nor free in its ranges"},
		{ipamapi.Request{Subnet: prefix("10.21.0.0/24")}, "nor free in its ranges"},
		{ipamapi.Request{NetworkName: "lba"}, `no network "lba"; to create one, give --subnet or server.prefix`},
		{ipamapi.Request{PrefixLength: 16}, "no free /16"},
		{ipamapi.Request{PrefixLength: 31}, "a /31 has no room"},
	} {
		p := planned(t, lab)
		c.q.Host, c.q.Key = "a", "k"
		a, err := p.Network(t.Context(), c.q)
		refused := errors.As(err, new(server.Refusal)) && strings.Contains(err.Error(), c.want) && content(t, p) == lab
		if a.Network != c.want && !refused {
			t.Errorf("%+v: got %q and %v, want %q", c.q, a.Network, err, c.want)
		}
	}
}

// The test allocates every address of a network with routers and another device, each through a new server instance.
func TestAllocationSkipsUsedAddressesUntilFull(t *testing.T) {
	path := planned(t, "\ufeff"+`{"networks": [{"subnet": "10.0.0.0/29", "gateway": "10.0.0.1", "mtu": 1400,
		"routes": [{"destination": "10.9.0.0/16", "nextHop": "10.0.0.3"}], "addresses": {"10.0.0.5": null}}]}`).Path
	n, err := (&File{Path: path}).Network(t.Context(), ipamapi.Request{Host: "a", Key: "k", Subnet: prefix("10.0.0.0/29")})
	want := ipamapi.Answer{Network: "10.0.0.0/29", Subnet: prefix("10.0.0.0/29"), Gateway: addr("10.0.0.1"), MTU: 1400,
		Routes: []ipamapi.Route{{Destination: prefix("10.9.0.0/16"), NextHop: addr("10.0.0.3")}}}
	if d := cmp.Diff(want, n, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); d != "" || err != nil {
		t.Fatal(d, err)
	}
	var got []string
	for _, key := range []string{"1", "2", "3", "4"} {
		a, err := (&File{Path: path}).Take(t.Context(), ipamapi.Request{Host: "a", Key: key, Network: n.Network})
		if err != nil {
			got = append(got, err.Error())
			break
		}
		got = append(got, a.Address.String())
	}
	if d := cmp.Diff([]string{"10.0.0.2", "10.0.0.4", "10.0.0.6", "network 10.0.0.0/29 is full"}, got); d != "" {
		t.Error(d)
	}
}

func TestRewriteKeepsFileModeAndSymlink(t *testing.T) {
	target := planned(t, lab)
	p := &File{Path: target.Path + ".link"}
	if err := errors.Join(os.Chmod(target.Path, 0o640), os.Symlink(target.Path, p.Path)); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Network(t.Context(), ipamapi.Request{Host: "host-a", Key: "k", NetworkName: "lab"}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(target.Path); err != nil || info.Mode() != 0o640 || !strings.Contains(content(t, target), "host-a") {
		t.Errorf("%v, %v: %s", info, err, content(t, target))
	}
}
