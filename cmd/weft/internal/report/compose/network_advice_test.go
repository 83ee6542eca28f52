package compose

import (
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

func TestNetworkAdviceHasYAMLForFlags(t *testing.T) {
	for _, c := range []struct{ flags, version, want string }{
		{"-o mtu=1400, or wait", "2.40.3", "`driver_opts: {mtu: \"1400\"}`, or wait; "},
		{"-o routes='10.0.0.1/32 via GATEWAY'", "2.40.3", `{routes: "10.0.0.1/32 via GATEWAY"}`},
		{"-d weft:latest -o mode=bridge", "2.40.3", "`driver: weft:latest` `driver_opts: "},
		{"--ipam-driver weft:latest --ipam-opt dhcp=eth0", "5.5.1", "{driver: \"weft:latest\", options: {dhcp: \"eth0\"}}`; edit"},
		{"--ipam-opt dhcp=eth0", "2.40.3", "`external: true`"},
		{"--ipv6", "2.40.3", "run docker compose up -d --force-recreate (with the files and profiles of project shop)"},
		{"--ipv6", "2.40.3", "deletes the containers' files, except those in volumes"},
		{"--ipv6", "2.26.1", "run docker compose down"},
		{"--ipv6", "1.29.2", "run docker-compose down"},
		{"--ipv6", "2.26.1", "except those in named volumes"},
		{"--mac-address", "2.40.3", "`mac_address: ADDRESS` in its service"},
		{"--ipv6", "", "with --ipv6"},
	} {
		if got := NetworkAdvice("create the network with "+c.flags, "shop", c.version); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestNetworkAdviceKeepsCommandsAndOtherNetworks(t *testing.T) {
	for _, advice := range []string{
		"iptables -A FORWARD -o wf0 -d 10.0.0.2 -j ACCEPT",
		"weft network create lan --subnet 10.0.0.0/24 -o mtu=1400",
		"publish on a plain bridge network with -o host_firewall=true",
	} {
		if got := NetworkAdvice(advice, "shop", "2.40.3"); got != advice {
			t.Errorf("%q became %q", advice, got)
		}
	}
}

func TestRemediesOfFindingsBecomeValidYAML(t *testing.T) {
	flag := regexp.MustCompile(` (-o \S+=|--subnet|--gateway|--ip-range|--ipam-|--internal|--ipv6)`)
	snippet := regexp.MustCompile("`([a-z_6]+: [^`]+)`")
	for _, k := range health.Kinds() {
		if strings.Contains(k.Do, "weft network update") {
			continue // that command prints the YAML itself
		}
		got := NetworkAdvice(k.Do, "shop", "2.40.3")
		if flag.MatchString(got) {
			t.Errorf("%s keeps a flag: %s", k.Code, got)
		}
		for _, m := range snippet.FindAllStringSubmatch(got, -1) {
			if err := yaml.Unmarshal([]byte(m[1]), new(map[string]any)); err != nil {
				t.Errorf("%s: %s: %v", k.Code, m[1], err)
			}
		}
	}
}
