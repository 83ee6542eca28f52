package allowlist

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/publicsuffix"
)

// The ports of a name without one. There, its server name or host header is checked too.
const (
	HTTP  = 80
	HTTPS = 443
)

// maxEntries limits a list, because each subnet becomes an element of a firewall set.
const maxEntries = 256

// Entry is one destination: a name or a subnet.
type Entry struct {
	Name string       `json:",omitempty"` // in lower case, without the last dot; after "*." for all names below it
	Net  netip.Prefix `json:",omitzero"`
	Port uint16       `json:",omitempty"` // TCP; 0 for a name: HTTP and HTTPS; 0 for a subnet: all protocols and ports
}

// List is the value of egress_allow.
type List []Entry

// String returns the entry as users write it.
func (e Entry) String() string {
	s := e.Name
	if e.Net.IsValid() {
		if s = e.Net.String(); e.Net.IsSingleIP() {
			s = e.Net.Addr().String()
		}
		if e.Port != 0 && e.Net.Addr().Is6() {
			s = "[" + s + "]"
		}
	}
	if e.Port != 0 {
		s += ":" + strconv.Itoa(int(e.Port))
	}
	return s
}

// String returns the list as users write it.
func (l List) String() string {
	var all []string
	for _, e := range l {
		all = append(all, e.String())
	}
	return strings.Join(all, ",")
}

// Parse parses names, addresses and subnets, separated by commas.
func Parse(v string) (List, error) {
	var l List
	for word := range strings.SplitSeq(v, ",") {
		if word = strings.TrimSpace(word); word == "" {
			continue
		}
		e, err := parse(word)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(l, e) {
			l = append(l, e)
		}
	}
	switch {
	case len(l) == 0:
		return nil, errors.New("names no destination; write names, addresses or subnets, as api.github.com,*.pypi.org,10.0.0.0/8")
	case len(l) > maxEntries:
		return nil, fmt.Errorf("has %d destinations, and at most %d are possible; join subnets, or use *.NAME", len(l), maxEntries)
	}
	return l, nil
}

func parse(word string) (e Entry, err error) {
	if strings.Contains(word, "://") {
		return e, fmt.Errorf("%s is a URL; write only its host name", quote(word))
	}
	if a, err := netip.ParseAddrPort(word); err == nil && a.Addr().Zone() == "" {
		e.Net, e.Port = netip.PrefixFrom(a.Addr(), a.Addr().BitLen()), a.Port()
		return e, checkNet(word, e)
	}
	if a, err := netip.ParseAddr(word); err == nil && a.Zone() == "" {
		e.Net = netip.PrefixFrom(a, a.BitLen())
		return e, checkNet(word, e)
	}
	if strings.Contains(word, "/") {
		if e.Net, err = netip.ParsePrefix(word); err != nil {
			return e, fmt.Errorf("%s is not a subnet; write it as 10.0.0.0/8", quote(word))
		}
		return e, checkNet(word, e)
	}
	name, port, found := strings.Cut(word, ":")
	if found {
		p, err := strconv.ParseUint(port, 10, 16)
		if err != nil || p == 0 {
			return e, fmt.Errorf("%s: port %s is not one of 1 to 65535; write NAME:22, for example", quote(word), quote(port))
		}
		e.Port = uint16(p)
	}
	e.Name = strings.TrimSuffix(strings.ToLower(name), ".")
	return e, checkName(word, e.Name)
}

func checkNet(word string, e Entry) error {
	switch a := e.Net.Addr(); {
	case e.Net != e.Net.Masked():
		return fmt.Errorf("%s has bits outside its mask; write %s", quote(word), e.Net.Masked())
	case a.Is4In6() || e.Net.Bits() > 0 && a.IsUnspecified() || a.IsMulticast() || a.IsLoopback():
		return fmt.Errorf("%s is not an address that containers can reach outside their network; remove it", quote(word))
	case strings.HasSuffix(word, ":0"):
		return fmt.Errorf("%s: port 0 is not one of 1 to 65535", quote(word))
	}
	return nil
}

func checkName(word, name string) error {
	base, wild := strings.CutPrefix(name, "*.")
	if name == "*" {
		return errors.New("* would allow every name; leave out egress_allow, or name domains, as *.pypi.org")
	}
	if !IsName(base) {
		return fmt.Errorf("%s is neither a name nor an address; write api.github.com, *.pypi.org (not pypi.org/simple, not a*.org; other letters than a to z as xn--…), or 10.0.0.0/8", quote(word))
	}
	if _, last, _ := cutLast(base); strings.Trim(last, "0123456789") == "" {
		return fmt.Errorf("%s is neither a name nor an address: an address has four numbers of 0 to 255", quote(word))
	}
	// Below such a domain, anybody registers a name.
	if suffix, icann := publicsuffix.PublicSuffix(base); wild && suffix == base && (icann || strings.Contains(base, ".")) {
		return fmt.Errorf("%s would allow names that anybody can register; name the domains, as *.example.%s", quote(word), base)
	}
	return nil
}

func cutLast(name string) (before, last string, found bool) {
	i := strings.LastIndexByte(name, '.')
	return name[:max(i, 0)], name[i+1:], i >= 0
}

// quote shortens what the user wrote.
func quote(s string) string { return fmt.Sprintf("%.82q", s[:min(len(s), 80)]) }

// IsName reports whether name, in lower case and without the trailing dot, is a valid host name.
func IsName(name string) bool {
	if len(name) > 253 {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
		if strings.Trim(label, "-_0123456789abcdefghijklmnopqrstuvwxyz") != "" {
			return false
		}
	}
	return true
}

// Knows reports whether the list allows a name at any port.
func (l List) Knows(name string) bool {
	return slices.ContainsFunc(l, func(e Entry) bool { return e.matchesName(name) })
}

// Name reports whether the list allows a name at a TCP port.
func (l List) Name(name string, port uint16) bool {
	return slices.ContainsFunc(l, func(e Entry) bool {
		return e.matchesName(name) && (e.Port == port || e.Port == 0 && (port == HTTP || port == HTTPS))
	})
}

func (e Entry) matchesName(name string) bool {
	if e.Name == "" || !IsName(name) {
		return false
	}
	if base, wild := strings.CutPrefix(e.Name, "*"); wild {
		return strings.HasSuffix(name, base) && len(name) > len(base)
	}
	return e.Name == name
}

// Addr reports whether an address or subnet entry with exactly that port contains a. Port 0 matches entries without
// a port.
func (l List) Addr(a netip.Addr, port uint16) bool {
	return slices.ContainsFunc(l, func(e Entry) bool { return e.Net.Contains(a) && e.Port == port })
}

// Reaches reports whether an address or subnet entry allows a on a TCP port; port 0 means all traffic. If isHost is
// set, a is an address of this host, and must be listed by itself.
func (l List) Reaches(a netip.Addr, port uint16, isHost bool) bool {
	return slices.ContainsFunc(l, func(e Entry) bool {
		return e.Net.Contains(a) && (e.Port == 0 || e.Port == port) && (!isHost || e.Net.IsSingleIP())
	})
}

// NamesAt reports whether the list allows any name at a TCP port.
func (l List) NamesAt(port uint16) bool {
	return slices.ContainsFunc(l, func(e Entry) bool {
		return e.Name != "" && (e.Port == port || e.Port == 0 && (port == HTTP || port == HTTPS))
	})
}

// Nets returns the subnets that the list allows at all ports.
func (l List) Nets() (nets []netip.Prefix) {
	for _, e := range l {
		if e.Net.IsValid() && e.Port == 0 {
			nets = append(nets, e.Net)
		}
	}
	return nets
}
