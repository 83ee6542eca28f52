package settings

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/options"
)

// place is somewhere to write an option.
type place struct {
	optionspec.Place
	heading string // its section of docs/options.md
	advice  string // what comes before a name in the advice to write it there
	give    func(t *testing.T, key, value string) error
}

var places = []place{
	{optionspec.Network, "Options of networks", "use -o ", func(_ *testing.T, key, value string) error {
		_, err := record.ParseNetworkOptions(map[string]any{plugin.OptionGeneric: map[string]any{key: value}}, []string{"bridge"}, "bridge")
		return err
	}},
	{optionspec.IPAM, "Options of addresses", "--ipam-opt ", func(_ *testing.T, key, value string) error {
		_, err := options.Parse(map[string]string{key: value}, netip.Prefix{})
		return err
	}},
	{optionspec.Endpoint, "Options of endpoints", "driver-opt=", func(_ *testing.T, key, value string) error {
		_, err := record.ParseEndpointOptions("bridge", map[string]any{key: value})
		return err
	}},
	{optionspec.Plugin, "Settings of the plugin", "weft set ", func(t *testing.T, key, value string) error {
		t.Helper()
		_, err := check(t, "", key+"="+value)
		return err
	}},
}

// documented returns the names in the tables of the place's section, in lower case and without Docker's own.
func (p place) documented(t *testing.T) (names []string) {
	t.Helper()
	page, err := os.ReadFile("../../../../../docs/options.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+p.heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, cell := range regexp.MustCompile("(?m)^\\| `[^|]*").FindAllString(section, -1) {
		for _, m := range regexp.MustCompile("`([a-zA-Z]\\w*)[`=]").FindAllStringSubmatch(cell, -1) {
			names = append(names, strings.ToLower(m[1]))
		}
	}
	if len(names) == 0 {
		t.Fatalf("docs/options.md has no table below %q", p.heading)
	}
	return names
}

func TestEveryMisplacedOptionIsToldItsPlace(t *testing.T) {
	homes := map[string][]place{}
	for _, p := range places {
		for _, name := range slices.Concat(p.documented(t), p.Names()) {
			if p.Find(name) == "" {
				t.Errorf("%s: add %s to internal/optionspec", p.heading, name)
			}
			homes[strings.ToLower(name)] = append(homes[strings.ToLower(name)], p)
		}
	}
	for name, right := range homes {
		for _, p := range places {
			if p.Find(name) != "" {
				continue
			}
			err := p.give(t, name, "1")
			if want := right[0].advice + right[0].Find(name); err == nil || !strings.Contains(err.Error()+"\n", want) {
				t.Errorf("%s among the %s: %v; want %q", name, strings.ToLower(p.heading), err, want)
			}
		}
	}
}

func TestAdviceForMisplacedOptionCanBePastedAndHasNoSecret(t *testing.T) {
	for given, want := range map[string]string{
		"metrics=:9793":                        "weft set METRICS=:9793\n",
		"log-format=json":                      "weft set LOG_FORMAT=json\n",
		"encrypt=true":                         "to encrypt one overlay network, use -o encrypted=true; for all new ones, run: weft set ENCRYPT=true",
		"peers=a b":                            "weft set PEERS=VALUE\n",
		"join=hunter2":                         "weft set JOIN=VALUE\n",
		"server=https://me:hunter2@ipam":       "--ipam-opt server=VALUE (",
		"Reserve.Web-1=10.0.0.5":               "--ipam-opt reserve.Web-1=10.0.0.5 (",
		"ip=10.0.0.5":                          "give the container --ip",
		"com.docker.network.endpoint.ifname=a": "driver-opt=com.docker.network.endpoint.ifname=a (",
		"MTU=1400":                             `did you mean "mtu"?`,
	} {
		key, value, _ := strings.Cut(given, "=")
		err := places[optionspec.Network].give(t, key, value)
		if err == nil || !strings.Contains(err.Error()+"\n", want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("-o %s: %v; want %q", given, err, want)
		}
	}
}

func TestAdviceAddsContainerNameToDHCPOptionOnlyWhereRequired(t *testing.T) {
	for _, o := range optionspec.DHCPOptions {
		for _, value := range append([]string{"other"}, o.NetworkValues...) {
			_, err := options.Parse(map[string]string{"dhcp": "eth0", o.Name: value}, netip.Prefix{})
			required := err != nil && strings.Contains(err.Error(), o.Name+".CONTAINER=")
			advice := optionspec.Network.Misplaced(o.Name, value)
			if advised := strings.Contains(advice, o.Name+".CONTAINER="); advised != required {
				t.Errorf("%s=%s %s, but its error is %v; correct NetworkValues in internal/optionspec", o.Name, value, advice, err)
			}
		}
	}
}
