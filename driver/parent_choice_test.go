package driver

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/datapath"
)

// newMultihomed returns the host host1, which has its default route through eth0 and is in a second
// LAN by ens3.
func newMultihomed(t *testing.T) *rig {
	t.Helper()
	r := newRigWith(t, func(c *testConfig) { c.HostName = "host1" })
	r.host.card(datapath.LinkFacts{Name: "ens3", Up: true, MTU: 1500, Addrs: []netip.Prefix{netip.MustParsePrefix("10.3.0.10/24")}})
	r.host.card(datapath.LinkFacts{Name: "wlan0", Up: true, MTU: 1500})
	r.host.uplink = "eth0"
	r.host.addressed = map[string][]netip.Prefix{
		"eth0":  {netip.MustParsePrefix("10.1.0.10/24"), netip.MustParsePrefix("fd00:1::10/64")},
		"ens3":  {netip.MustParsePrefix("10.3.0.10/24"), netip.MustParsePrefix("10.4.0.10/24")},
		"wlan0": {netip.MustParsePrefix("10.1.0.11/24"), netip.MustParsePrefix("10.4.0.11/24"), netip.MustParsePrefix("10.5.0.1/32")},
	}
	return r
}

// With parent=auto or a per-host list, one command suits hosts with different interfaces.
func TestParentIsChosenAutomaticallyOrPerHost(t *testing.T) {
	for _, c := range []struct {
		parent, mode, pool string
		uplink             string // uplink has the default route: "" means eth0, and "-" means none.
		want               string // want is the chosen parent, or a part of the error.
	}{
		{parent: "auto", pool: "10.1.0.0/24", want: "eth0"},
		{parent: "auto", pool: "10.3.0.0/24", want: "ens3"},
		{parent: "auto", pool: "10.3.0.0/24", uplink: "-", want: "ens3"},
		{parent: "auto", pool: "10.1.0.0/24", uplink: "wlan0", want: "wlan0"},
		{parent: "auto", pool: "10.4.0.0/24", want: "option parent=auto: ens3 and wlan0 have addresses in subnet 10.4.0.0/24; name one, as in parent=ens3"},
		{parent: "auto", pool: "10.5.0.0/24", want: "option parent=auto: no interface of this host has an address in subnet " +
			"10.5.0.0/24; name one, as in parent=eth0"},
		{parent: "auto", pool: "10.5.0.0/24", mode: `"ipvlan","ipvlan_mode":"l3"`, want: "eth0"},
		{parent: "auto", pool: "10.5.0.0/24", mode: `"ipvlan","ipvlan_mode":"l3"`, uplink: "-",
			want: "option parent=auto: no default route of this host leads to an Ethernet or Wi-Fi subnet; name an interface, as in parent=eth0"},
		{parent: "host1:ens3,host2:eth9,*:eth1", pool: "10.3.0.0/24", want: "ens3"},
		{parent: "host2:eth9,*:ens3", pool: "10.3.0.0/24", want: "ens3"},
		{parent: "host2:eth9,*:auto", pool: "10.3.0.0/24", want: "ens3"},
		{parent: "host1:eth0.10", pool: "10.5.0.0/24", want: "eth0.10"},
		{parent: "host2:eth9", pool: "10.3.0.0/24", want: "option parent=host2:eth9: this host, host1, is not in the list; add host1:VALUE"},
		{parent: "host1:eth0,host1:ens3", pool: "10.3.0.0/24", want: `"host1" appears twice; remove one`},
		{parent: "host1:eth0,host2:a/b", pool: "10.3.0.0/24", want: `option parent: "a/b" is not an interface name`},
		{parent: "host1:eth0,ens3", pool: "10.3.0.0/24", want: `option parent: "ens3": not a host with its value; write HOST:VALUE`},
	} {
		t.Run(c.parent+" "+c.pool, func(t *testing.T) {
			r := newMultihomed(t)
			if c.uplink != "" {
				r.host.uplink = strings.TrimPrefix(c.uplink, "-")
			}
			mode := c.mode
			if mode == "" {
				mode = `"macvlan"`
			}
			options := `{"mode":` + mode + `,"parent":"` + c.parent + `"}`
			if strings.Contains(c.want, " ") {
				r.refused("CreateNetwork", createNetwork(net1, c.pool, options), c.want)
				r.empty()
				return
			}
			r.must("GwAllocCheck", `{"Options":{"com.docker.network.generic":`+options+`}}`)
			r.must("CreateNetwork", createNetwork(net1, c.pool, options))
			s, err := r.d.Status(t.Context())
			if err != nil || s.Networks[0].Link != c.want || s.Networks[0].Options["parent"] != c.want {
				t.Errorf("parent %+v, %v, want %s", s.Networks, err, c.want)
			}
			if !slices.ContainsFunc(r.log.AllEntries(), func(e *logrus.Entry) bool { return e.Message == "parent="+c.parent+": using "+c.want }) {
				t.Error("the log does not say which")
			}
		})
	}
}

// A network's parent is chosen once. A swarm repeats CreateNetwork after a crash, when the host may have another name,
// and its interfaces no addresses yet.
func TestRepeatedCreateNetworkKeepsChosenParent(t *testing.T) {
	for _, option := range []string{"auto", "host1:ens3"} {
		r := newMultihomed(t)
		body := createNetwork(swm1, "10.3.0.0/24", `{"mode":"macvlan","parent":"`+option+`"}`)
		r.must("CreateNetwork", body)
		before := r.kernel.text()
		r.host.uplink, r.host.addressed = "", nil
		r.restart()
		r.d.hostName = "localhost"
		r.must("CreateNetwork", body)
		if after := r.kernel.text(); after != before || r.d.networks[swm1].rec.Options.Parent != "ens3" {
			t.Errorf("%s: it was\n%s\nand is\n%s", option, before, after)
		}
		r.must("DeleteNetwork", `{"NetworkID":"`+swm1+`"}`)
		r.refused("CreateNetwork", body, "option parent="+option)
	}
}
