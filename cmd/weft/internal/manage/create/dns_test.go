package create

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/cluster"
)

func TestWithheldDNSWarnsOnlyOfNetworksWithLimitedEgress(t *testing.T) {
	const command = "type weft set DNS_DEFAULT_ROUTE=true"
	for _, x := range []struct {
		command        Command
		plugin, option string
		want           string
	}{
		{Command{NeedsDNSRoute: true}, DefaultPlugin, "egress_allow=pypi.org", command},
		{Command{NeedsDNSRoute: true}, "lab", "egress=group:vpn", command + " --plugin lab"},
		{Command{NeedsDNSRoute: true, Service: true}, DefaultPlugin, "egress=group:vpn", "in /etc/default/weft (then systemctl restart weft)"},
		{Command{NeedsDNSRoute: true}, DefaultPlugin, "egress=none", ""},
		{Command{}, DefaultPlugin, "egress_allow=pypi.org", ""},
	} {
		r, err := Flags{Plugin: x.plugin, Options: []string{x.option}}.Parse("sandbox")
		if err != nil {
			t.Fatal(err)
		}
		var got string
		x.command.Warn = func(line string) { got = line }
		x.command.warnOfWithheldDNS(r)
		if !strings.HasSuffix(got, x.want) || (got == "") != (x.want == "") {
			t.Errorf("%s: warned %q, want %q", x.option, got, x.want)
		}
	}
}

func TestFirstContainerWithEgressAllowHasDNS(t *testing.T) {
	var out strings.Builder
	var c Command
	c.Runner.Out = &out
	n := network{name: "sandbox", options: map[string]string{"egress_allow": "pypi.org"}}
	if err := c.report(n); err != nil || !strings.Contains(out.String(), "docker run -d --network sandbox --dns 1.1.1.1 nginx") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

func TestOverlayWithEgressAllowGetsNames(t *testing.T) {
	c := clustered(cluster.Survey{})
	c.HasNames = true
	expect(t, c, Flags{Overlay: true, Options: []string{"egress=driver", "egress_allow=pypi.org"}}, "-o dns=true", "--dns 10.168.128.1 nginx")
}
