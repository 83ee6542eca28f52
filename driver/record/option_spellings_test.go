package record_test

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/input/inputtest"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

var everyMode = []string{record.ModeBridge, record.ModeMacvlan, record.ModeIPvlan, record.ModeOverlay, record.ModeRouted}

// caseSensitive has the options whose values name an interface or a container, or are not typed by users.
var caseSensitive = []string{
	"bridge", "parent", "discovery_lan", "egress=container:vpn", "weft.join", "com.docker.network.bridge.name",
	"com.docker.network.container_iface_prefix", "com.docker.network.bridge.trusted_host_interfaces",
}

// passedOn has the endpoint options that the driver passes on byte for byte.
var passedOn = append(optionspec.EndpointDHCPNames(), "server.security_groups", plugin.OptionIfName)

// parseAsNew parses one option as for a new network.
func parseAsNew(mode, key, value string) (record.Network, error) {
	raw := map[string]any{plugin.OptionGeneric: map[string]any{key: value}}
	if err := record.CheckNewOptions(raw); err != nil {
		return record.Network{}, err
	}
	return record.ParseNetworkOptions(record.RespellOptions(raw), everyMode, mode)
}

// checkSpellings checks that every option in the named compatibility list parses to the same value in all its
// spellings.
func checkSpellings[T any](t *testing.T, list string, parse func(mode, key, value string) (T, error)) {
	t.Helper()
	for _, item := range compattest.Items(t, list) {
		before, after, _ := strings.CutLast(item, ": ")
		mode, _, _ := strings.Cut(after, ",")
		key, value, _ := strings.Cut(before, "=")
		if slices.Contains(passedOn, key) {
			continue
		}
		want, err := parse(mode, key, value)
		if err != nil {
			t.Errorf("%s: %v", item, err)
			continue
		}
		spellings := inputtest.Values(value, inputtest.KindOf(value))
		if !slices.Contains(caseSensitive, key) && !slices.Contains(caseSensitive, before) {
			spellings = append(spellings, inputtest.Values(value, inputtest.Keyword)...)
		}
		for _, spelling := range spellings {
			got, err := parse(mode, key, spelling)
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s=%q does not mean the same as %q: %v", key, spelling, value, err)
			}
		}
	}
}

func TestNetworkOptionsAcceptAllSpellings(t *testing.T) {
	checkSpellings(t, "network option", func(mode, key, value string) (record.Network, error) {
		n, err := parseAsNew(mode, key, value)
		if err != nil || key != "parent" {
			return n, err
		}
		// The option keeps its typed text until the driver selects this host's entry, so compare the selected entry.
		list, err := input.PerHost(n.Options.Parent)
		if err != nil {
			return n, err
		}
		named, errNamed := input.OnHost(list, "host1")
		other, errOther := input.OnHost(list, "host2")
		n.Options.Parent = named + " " + other
		return n, errors.Join(errNamed, errOther)
	})
}

func TestEndpointOptionsAcceptAllSpellings(t *testing.T) {
	checkSpellings(t, "endpoint option", parseEndpointOption)
}

func parseEndpointOption(mode, key, value string) (record.EndpointOptions, error) {
	return record.ParseEndpointOptions(mode, map[string]any{key: value})
}

const trusted = "com.docker.network.bridge.trusted_host_interfaces"

func TestNetworkOptionsAcceptCommonNotations(t *testing.T) {
	for _, x := range []struct{ key, typed, means string }{
		{"rate_in", "10 Mbit", "10mbit"},
		{"rate_in", "10Mbit/s", "10mbit"},
		{"burst", "64 KB", "65536"},
		{"bridge", "OVS:br-int", "ovs:br-int"},
		{"egress", "Container: Vpn", "container:Vpn"},
		{"routes", "10.1.0.5 via 10.80.0.254", "10.1.0.5/32 via 10.80.0.254"},
		{"routes", "10.1.0.8 - 11 via 10.80.0.254", "10.1.0.8/30 via 10.80.0.254"},
		{"egress_allow", "pypi.org github.com\n", "pypi.org,github.com"},
		{"egress_allow", "192.168.1.200-192.168.1.208", "192.168.1.200/29,192.168.1.208"},
		{"egress_allow", "192.168.1.200 - 208", "192.168.1.200/29,192.168.1.208"},
		{"egress_allow", "fd00::100-1ff", "fd00::100/120"},
		{"group", "web api", "api,web"},
		{trusted, "eth0,lan0", "eth0:lan0"},
		{trusted, "eth0 lan0", "eth0:lan0"},
		{"allow", "192.168.1.200-207 -> web", "192.168.1.200/29 -> web"},
		{"allow", "lan 192.168.1.200-207 -> web", "192.168.1.200/29 -> web"},
		{"deny", "* -> fd00::100-1ff", "* -> fd00::100/120"},
		{"deny", "* -> lan tcp 139 445, udp 137,", "* -> lan tcp 139,445 udp 137"},
		{"deny", "* -> lan 445/tcp, udp/137", "* -> lan tcp 445 udp 137"},
		{"deny", "- db -> lan\n- web -> lan", "db -> lan; web -> lan"},
		{"deny", "db -> lan # “no” LAN\n# web -> lan\n", "db -> lan"},
	} {
		got, err := parseAsNew(record.ModeBridge, x.key, x.typed)
		want, wantErr := parseAsNew(record.ModeBridge, x.key, x.means)
		if err != nil || wantErr != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s=%q does not mean %q: %v, %v", x.key, x.typed, x.means, err, wantErr)
		}
	}
}

func TestEndpointOptionsAcceptCommonNotations(t *testing.T) {
	for _, x := range []struct{ key, typed, means string }{
		{"mac", "2:42:c0:a8:1:14", "02:42:c0:a8:01:14"},
		{"allowed_addresses", "10.0.0.48-10.0.0.55", "10.0.0.48/29"},
		{"ip", "10.45.0.10 - 19", "10.45.0.10-10.45.0.19"},
	} {
		got, err := parseEndpointOption(record.ModeOverlay, x.key, x.typed)
		want, wantErr := parseEndpointOption(record.ModeOverlay, x.key, x.means)
		if err != nil || wantErr != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s=%q does not mean %q: %v, %v", x.key, x.typed, x.means, err, wantErr)
		}
	}
}

func TestAmbiguousOptionValueErrorNamesTheCause(t *testing.T) {
	for _, x := range []struct{ key, typed, cause string }{
		{"rate_in", "10MB", "write 10mbit if you mean bits, or 80mbit if you mean bytes"},
		{"rate_in", "10mbps", "bits or bytes"},
		{"rate_in", "10M", "bits or bytes"},
		{"rate_in", "1,5gbit", "has a comma"},
		{"rate_in", "10Mibit", "binary unit"},
		{"dscp", "0xb8", "TOS byte, which has the DSCP 46"},
		{"mode", "“bridge”", "smart quote"},
		{"egress_allow", "“pypi.org”", "smart quote"},
		{"egress_allow", ".pypi.org", "write *.pypi.org"},
		{"egress_allow", "pypi.org, # python\ngithub.com", "cannot have comments"},
		{"egress_allow", "192.168.1.*", "192.168.1.0/24"},
		{"egress_allow", "10.0.0.0/8:443", "can have a port"},
		{"egress_allow", "github.com:22/tcp", `write "github.com:22"`},
		{"deny", "* → lan", "type ->"},
		{"deny", "* –> lan", "typographic dash"},
		{"deny", "* -> 192.168.1.*", "192.168.1.0/24"},
		{"deny", "* -> 192.168.1.0/255.255.255.0", "192.168.1.0/24"},
		{"deny", "* -> 192.168.1.5:445", "192.168.1.5 tcp 445"},
		{"deny", "db -> lan web -> lan\n", "| instead of >"},
		{"deny", "# no LAN web -> lan\n", "| instead of >"},
		{"deny", "db -> lan\n# web -> db; web -> lan\n", "| instead of >"},
		{"deny", "db <-> web", "one direction"},
	} {
		_, err := parseAsNew(record.ModeBridge, x.key, x.typed)
		if err == nil || !strings.Contains(err.Error(), x.cause) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s=%q: got %v, want one line with %q", x.key, x.typed, err, x.cause)
		}
	}
}
