package input

import (
	"fmt"
	"strings"
)

// HostValue is the value of an option on one host, or, if Host is [OtherHosts], on each host that the
// option does not name. Host is as typed, with any space before the colon.
type HostValue struct{ Host, Value string }

// OtherHosts stands for all hosts that an option does not name.
const OtherHosts = "*"

// PerHost parses the value of an option that may differ from host to host, as in
// host1:eth0,host2:ens3,*:eth1. So one command suits all hosts. A value without a colon is the same
// for all.
func PerHost(s string) ([]HostValue, error) {
	if !strings.Contains(s, ":") {
		return []HostValue{{OtherHosts, strings.TrimSpace(s)}}, nil
	}
	var list []HostValue
	for _, entry := range List(s) {
		host, value, _ := strings.Cut(entry, ":") // A value may have colons, but a host name has none.
		if host == "" || value == "" {
			return nil, fmt.Errorf("%q: not a host with its value; write HOST:VALUE, with commas between hosts", clip(entry))
		}
		if strings.TrimSpace(host) == OtherHosts {
			host = OtherHosts
		}
		list = append(list, HostValue{host, strings.TrimSpace(value)})
	}
	return list, nil
}

// OnHost returns the value for a host: that of its exact name, else that of another spelling of its name, else that
// for all others.
func OnHost(list []HostValue, host string) (string, error) {
	values := map[string]string{}
	for _, v := range list {
		if _, twice := values[v.Host]; twice {
			return "", fmt.Errorf("%q appears twice; remove one", clip(v.Host))
		}
		values[v.Host] = v.Value
	}
	if value, ok := values[host]; ok {
		return value, nil
	}
	named := entriesFor(list, host)
	for _, v := range named {
		if v.Value != named[0].Value {
			return "", fmt.Errorf("%q and %q may both be this host; write its name as %s", clip(named[0].Host), clip(v.Host), host)
		}
	}
	if len(named) > 0 {
		return named[0].Value, nil
	}
	if value, ok := values[OtherHosts]; ok {
		return value, nil
	}
	return "", fmt.Errorf("this host, %[1]s, is not in the list; add %[1]s:VALUE", host)
}

// entriesFor returns the entries that name a host in any spelling.
func entriesFor(list []HostValue, host string) (named []HostValue) {
	for _, v := range list {
		if sameHost(v.Host, host) {
			named = append(named, v)
		}
	}
	return named
}

// sameHost reports whether two host names are equal, apart from case, space, and a domain that only one of them has.
func sameHost(a, b string) bool {
	nameA, domainA, _ := strings.Cut(strings.TrimSuffix(Keyword(a), "."), ".")
	nameB, domainB, _ := strings.Cut(strings.TrimSuffix(Keyword(b), "."), ".")
	return nameA == nameB && (domainA == domainB || domainA == "" || domainB == "")
}

// InexactHost is an entry that names a host in another spelling than its own, in a list that has a different value for
// all other hosts. An existing network with such an entry may have the value for all others.
type InexactHost struct {
	HostValue
	Others string // Others is the value for all other hosts.
}

// FindInexactHost returns the InexactHost of an option's value on a host, if there is one.
func FindInexactHost(option, host string) (found InexactHost, ok bool) {
	list, err := PerHost(option)
	if err != nil {
		return found, false
	}
	for _, v := range list {
		switch v.Host {
		case host:
			return found, false
		case OtherHosts:
			found.Others = v.Value
		}
	}
	for _, v := range entriesFor(list, host) {
		if found.Others != "" && v.Value != found.Others {
			found.HostValue = v
			return found, true
		}
	}
	return found, false
}

// Missed returns the error for a host that gets the value for all other hosts because its entry misspells its name.
func (x InexactHost) Missed(host string) error {
	return fmt.Errorf("%q is not exactly this host's name, so it gets %s instead of %s; write %s:%s",
		clip(x.Host), clip(x.Others), clip(x.Value), host, clip(x.Value))
}
