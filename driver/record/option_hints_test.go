package record

import (
	"regexp"
	"strings"
	"testing"
)

// The error for a misplaced option says where it belongs, and suggestions are plausible.
func TestMisplacedOptionErrorSaysWhereItBelongs(t *testing.T) {
	// Errors must not contain jargon from Go's libraries, which does not help users.
	goWords := regexp.MustCompile(`ParseAddr|ParsePrefix|strconv|invalid syntax|time: |netip|json:|unmarshal|Go struct|%!|<nil>`)
	for _, c := range []struct {
		options string // comma-separated NAME=VALUE pairs
		want    string
	}{
		{"parent=eth0", "option parent belongs to mode macvlan, ipvlan; add -o mode=macvlan"},
		{"macvlan_mode=vepa", "option macvlan_mode belongs to mode macvlan; add -o mode=macvlan"},
		{"vni=7", "option vni belongs to mode overlay; add -o mode=overlay"},
		{"mode=macvlan,bridge=br0", "option bridge belongs to mode bridge, not to mode macvlan; remove it, or use -o mode=bridge"},
		{"mode=ipvlan,macvlan_mode=vepa",
			`option macvlan_mode belongs to mode macvlan, not to mode ipvlan; did you mean "ipvlan_mode"? else use -o mode=macvlan`},
		{"dhcp=eth0", "option dhcp is an --ipam-opt; use --ipam-opt dhcp=eth0 (docker network create also needs --ipam-driver weft:latest; " +
			"Compose: under ipam, driver: weft:latest and options)"},
		{"mode=macvlan,parent=eth0,dhcp=eth0", "option dhcp is an --ipam-opt"},
		{"hostname=foo", "use --ipam-opt hostname.CONTAINER=foo ("},
		{"client_id=0x0102ab", "use --ipam-opt client_id.CONTAINER=0x0102ab ("},
		{"client_id=mac", "use --ipam-opt client_id=mac ("},
		{"reserve=10.1.0.5", "use --ipam-opt reserve.CONTAINER=10.1.0.5 ("},
		{"keep=", "use --ipam-opt keep=VALUE ("},
		{"tenant=x", "--ipam-opt tenant=x ("},
		{"hostname=none", "--ipam-opt hostname=none ("},
		{"reserve.db=10.1.0.5", "option reserve.db is an --ipam-opt"},
		{"mode=mcvlan", `option mode: "mcvlan" is not a mode; did you mean "macvlan"? valid are bridge, ipvlan, macvlan, overlay`},
		{"mode=lan", "use `weft network create NAME --lan`, and in Compose `external: true`: lan is a flag of that command, not a mode"},
		{"lan=true", "use `weft network create NAME --lan`, and in Compose `external: true`: lan is a flag of that command, not an option"},
		{"mode=host", `option mode: "host" is not a mode; valid are bridge, ipvlan, macvlan, overlay`},
		{"mode=mcvlan", `did you mean "macvlan"?`},
		{"mode=macvlan,macvlan_mode=privat",
			`option macvlan_mode: "privat" is not a choice; did you mean "private"? valid are bridge, private, vepa, passthru`},
		{"com.docker.network.bridge.gateway_mode_ipv4=route", `did you mean "routed"?`},
		{"egress=host", `option egress: "host" is not a choice; valid are driver, engine, none`},
		{"encrypted=true", "option encrypted is for networks that span hosts; add -o mode=overlay"},
		{"mode=overlay,encrypted=wiregard", `option encrypted: "wiregard" is not a choice; did you mean "wireguard"?`},
		{"subnet=10.1.0.0/24", "option subnet is a flag; use --subnet (Compose: ipam: config: subnet)"},
		{"ip_range=10.1.0.200-220", "option ip_range is not for the driver; use --ipam-opt range=10.1.0.200-220 ("},
		{"ip-range=10.1.0.0/25", "option ip-range is a flag; use --ip-range"},
		{"internal=true", "option internal is a flag; use --internal"},
		{"SECRET=hunter2", "option SECRET is a setting of the plugin; run: weft set SECRET=VALUE"},
		{"UNDERLAY=eth1", "option UNDERLAY is a setting of the plugin; run: weft set UNDERLAY=eth1"},
		{"frobnicate=1", `option "frobnicate" is not known in mode bridge; valid are allow, antispoof, bridge, burst, com.docker`},
		{"mode=overlay,dsn=true", `option "dsn" is not known in mode overlay; did you mean "dns"?`},
		{"mode=overlay,fastpath=true", "option fastpath belongs to mode bridge, not to mode overlay"},
		{"mtuu=1", `option "mtuu" is not known in mode bridge; did you mean "mtu"? docs/options.md lists all options`},
		{"weft.join=x", `option "weft.join" is not known in mode bridge`},
		{"mode=macvlan,parent=eth0,mtu=575", "576 to 65535, with IPv6 1280"},
		{"com.docker.network.bridge.enable_icc=maybe", "write true or false"},
	} {
		generic := map[string]any{}
		for o := range strings.SplitSeq(c.options, ",") {
			k, v, _ := strings.Cut(o, "=")
			generic[k] = v
		}
		_, err := ParseNetworkOptions(map[string]any{"com.docker.network.generic": generic}, []string{"overlay", "bridge", "macvlan", "ipvlan"}, "bridge")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v\nwant %s", c.options, err, c.want)
		} else if goWords.MatchString(err.Error()) {
			t.Errorf("%s: %v", c.options, err)
		}
	}
}
