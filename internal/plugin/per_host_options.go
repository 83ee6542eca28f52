package plugin

import (
	"fmt"
	"strings"
)

// HostValue is the value of an option on one host, or, if Host is [Others], on each host that the
// option does not name.
type HostValue struct{ Host, Value string }

// Others stands for all hosts that an option does not name.
const Others = "*"

// PerHost parses the value of an option that may differ from host to host, as in
// host1:eth0,host2:ens3,*:eth1. So one command suits all hosts. A value without a colon is the same
// for all.
func PerHost(s string) ([]HostValue, error) {
	if !strings.Contains(s, ":") {
		return []HostValue{{Others, s}}, nil
	}
	var list []HostValue
	for part := range strings.SplitSeq(s, ",") {
		host, value, _ := strings.Cut(strings.TrimSpace(part), ":") // a value may have colons, a host name has none
		if host == "" || value == "" {
			return nil, fmt.Errorf("%q: not a host with its value; write HOST:VALUE, with commas between hosts", clip(part))
		}
		list = append(list, HostValue{host, value})
	}
	return list, nil
}

// OnHost returns the value for a host.
func OnHost(list []HostValue, host string) (string, error) {
	values := map[string]string{}
	for _, v := range list {
		if _, twice := values[v.Host]; twice {
			return "", fmt.Errorf("%q appears twice; remove one", clip(v.Host))
		}
		values[v.Host] = v.Value
	}
	for _, name := range []string{host, Others} {
		if v, ok := values[name]; ok {
			return v, nil
		}
	}
	return "", fmt.Errorf("this host, %[1]s, is not in the list; add %[1]s:VALUE", host)
}
