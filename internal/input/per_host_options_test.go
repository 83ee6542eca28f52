package input_test

import (
	"testing"

	"github.com/weftnet/weft/internal/input"
)

// onHost returns the value for a host, or the error.
func onHost(option, host string) string {
	list, err := input.PerHost(option)
	if err != nil {
		return err.Error()
	}
	v, err := input.OnHost(list, host)
	if err != nil {
		return err.Error()
	}
	return v
}

func TestPerHostOptionSelectsValueByHostName(t *testing.T) {
	const three = "host1:eth0, host2:ens3.10,*:eth1"
	for _, c := range []struct{ option, host, want string }{
		{"eth0", "host1", "eth0"},
		{"eth0.10", "host1", "eth0.10"},
		{"eth0,5", "host1", "eth0,5"}, // Linux allows commas in interface names.
		{"", "host1", ""},
		{three, "host1", "eth0"},
		{three, "host2", "ens3.10"},
		{three, "host3", "eth1"},
		{three, "HOST1", "eth0"},
		{three, "host1.lan", "eth0"},
		{"H11:lan0,*:eth0", "h11", "lan0"},
		{"h11.lan:lan0,*:eth0", "h11", "lan0"},
		{"h11.lan:lan0,*:eth0", "h11.example", "eth0"},
		{"h11 : lan0\n* : eth0\n", "h11", "lan0"},
		{"h11 : lan0\n* : eth0\n", "h12", "eth0"},
		{"H11:lan0,h11:lan1", "h11", "lan1"},
		{"h11.a:lan0,h11.b:lan0,*:lan0", "h11", "lan0"},
		{"h11.a:lan0,h11.b:lan1", "h11", `"h11.a" and "h11.b" may both be this host; write its name as h11`},
		{"*:eth1,host1:eth0", "host1", "eth0"},
		{"a.example:fd00::/120", "a.example", "fd00::/120"},
		{"host1:eth0", "host3", "this host, host3, is not in the list; add host3:VALUE"},
		{"host1:eth0,host2:eth0,host2:eth1", "host1", `"host2" appears twice; remove one`},
		{"*:eth0,*:eth1", "host1", `"*" appears twice; remove one`},
		{"host1:eth0,eth1", "host1", `"eth1": not a host with its value; write HOST:VALUE, with commas between hosts`},
		{"host1:eth0,", "host1", "eth0"},
		{":eth0", "host1", `":eth0": not a host with its value; write HOST:VALUE, with commas between hosts`},
		{"host1:", "host1", `"host1:": not a host with its value; write HOST:VALUE, with commas between hosts`},
	} {
		if got := onHost(c.option, c.host); got != c.want {
			t.Errorf("%s on %s: %s\nwant %s", c.option, c.host, got, c.want)
		}
	}
}
