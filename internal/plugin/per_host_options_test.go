package plugin_test

import (
	"testing"

	"github.com/weftnet/weft/internal/plugin"
)

// onHost returns the value for a host, or the error.
func onHost(option, host string) string {
	list, err := plugin.PerHost(option)
	if err != nil {
		return err.Error()
	}
	v, err := plugin.OnHost(list, host)
	if err != nil {
		return err.Error()
	}
	return v
}

func TestPerHost(t *testing.T) {
	const three = "host1:eth0, host2:ens3.10,*:eth1"
	for _, c := range []struct{ option, host, want string }{
		{"eth0", "host1", "eth0"},
		{"eth0.10", "host1", "eth0.10"},
		{"eth0,5", "host1", "eth0,5"}, // Linux allows commas in names
		{"", "host1", ""},
		{three, "host1", "eth0"},
		{three, "host2", "ens3.10"},
		{three, "host3", "eth1"},
		{three, "HOST1", "eth1"},
		{"*:eth1,host1:eth0", "host1", "eth0"},
		{"a.example:fd00::/120", "a.example", "fd00::/120"},
		{"host1:eth0", "host3", "this host, host3, is not in the list; add host3:VALUE"},
		{"host1:eth0,host2:eth0,host2:eth1", "host1", `"host2" appears twice; remove one`},
		{"*:eth0,*:eth1", "host1", `"*" appears twice; remove one`},
		{"host1:eth0,eth1", "host1", `"eth1": not a host with its value; write HOST:VALUE, with commas between hosts`},
		{"host1:eth0,", "host1", `"": not a host with its value; write HOST:VALUE, with commas between hosts`},
		{":eth0", "host1", `":eth0": not a host with its value; write HOST:VALUE, with commas between hosts`},
		{"host1:", "host1", `"host1:": not a host with its value; write HOST:VALUE, with commas between hosts`},
	} {
		if got := onHost(c.option, c.host); got != c.want {
			t.Errorf("%s on %s: %s\nwant %s", c.option, c.host, got, c.want)
		}
	}
}
