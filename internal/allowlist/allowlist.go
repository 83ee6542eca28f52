package allowlist

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/weftnet/weft/internal/input"
)

// A name without a port is allowed on these ports. On them, the TLS server name or the HTTP Host header is checked too.
const (
	HTTP  = 80
	HTTPS = 443
)

// maxEntries limits a list, because each subnet becomes an element of a firewall set.
const maxEntries = 256

// Entry is one destination: a name or a subnet.
type Entry struct {
	Name string       `json:",omitempty"` // Name is in lower case, without the trailing dot. The prefix "*." matches all subdomains.
	Net  netip.Prefix `json:",omitzero"`
	Port uint16       `json:",omitempty"` // Port is a TCP port. 0 means HTTP and HTTPS for a name, and all protocols and ports for a subnet.
	// Group limits the entry to the containers of one group. See [List.For].
	Group string `json:",omitempty"`
}

// List is the value of egress_allow. Its methods that match names and addresses disregard groups: call [List.For] first.
type List []Entry

// destination returns the entry without its group, as users write it.
func (e Entry) destination() string {
	s := e.Name
	if e.Net.IsValid() {
		s = e.Net.String()
		if e.Net.IsSingleIP() {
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

// String returns the list as users write it: first the destinations of all containers, and then those of each group.
func (l List) String() string {
	destinations := map[string][]string{}
	for _, e := range l {
		destinations[e.Group] = append(destinations[e.Group], e.destination())
	}
	var clauses []string
	for _, group := range slices.Sorted(maps.Keys(destinations)) {
		clause := strings.Join(destinations[group], ",")
		if group != "" {
			clause = group + " " + arrow + " " + clause
		}
		clauses = append(clauses, clause)
	}
	return strings.Join(clauses, "; ")
}

// Parse parses clauses that are separated by semicolons or lines. A clause has names, addresses, subnets and address
// ranges, separated by commas or spaces. It may begin with groups and an arrow, as in "app -> pay.example.com". The
// caller checks the groups' names.
//
// A short range such as 10.0.0.1-9 is also a valid name, and a stored list may have it as a name: see
// [List.ExpandRanges].
func Parse(v string) (List, error) {
	if strings.Contains(v, "#") {
		return nil, errors.New("has a #, but the list cannot have comments; put them above the option")
	}
	var l List
	for clause := range strings.FieldsFuncSeq(v, isClauseSeparator) {
		entries, err := parseClause(clause)
		if err != nil {
			return nil, err
		}
		if l, err = l.with(entries); err != nil {
			return nil, err
		}
	}
	if len(l) == 0 {
		return nil, errors.New("names no destination; write names, addresses or subnets, as api.github.com,*.pypi.org,10.0.0.0/8")
	}
	return l, nil
}

func isClauseSeparator(r rune) bool { return r == ';' || r == '\n' || r == '\r' }

// with returns the list with those of the entries that it lacks.
func (l List) with(entries List) (List, error) {
	for _, e := range entries {
		if !slices.Contains(l, e) {
			l = append(l, e)
		}
		if len(l) > maxEntries {
			return nil, fmt.Errorf("has more than %d destinations; join subnets, or use *.NAME", maxEntries)
		}
	}
	return l, nil
}

// parseDestinations reads destinations that are separated by commas or spaces.
func parseDestinations(text string) (List, error) {
	var l List
	for _, word := range input.Words(text) {
		entries, err := parseWord(word)
		if err != nil {
			return nil, err
		}
		if l, err = l.with(entries); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// parseWord reads one word of the list. Only a range gives several entries.
func parseWord(word string) (List, error) {
	e, err := parse(word)
	switch {
	case err == nil:
		return List{e}, nil
	case input.IsRange(word):
		return parseRange(word)
	case !e.Net.IsValid() && input.LooksLikeAddress(word):
		_, err = input.Address(word)
	}
	return nil, err
}

func parseRange(word string) (List, error) {
	if strings.Count(word, ":") == 1 {
		return nil, fmt.Errorf("%s: only a name or a single address can have a port; remove the port, or list the addresses", quote(word))
	}
	subnets, err := input.Subnets(word)
	if err != nil {
		return nil, err
	}
	var l List
	for _, subnet := range subnets {
		e := Entry{Net: subnet}
		if err := checkNet(subnet.String(), e); err != nil {
			return nil, err
		}
		l = append(l, e)
	}
	return l, nil
}

// ExpandRanges returns the list with subnets in place of each name that is a valid address range.
func (l List) ExpandRanges() List {
	var expanded List
	for _, e := range l {
		subnets, err := parseRange(e.destination())
		if err != nil || !input.IsRange(e.Name) {
			subnets = List{e}
		}
		expanded = append(expanded, subnets...)
	}
	return expanded
}

// Misreads returns an error for each name that was probably meant as something else, and so allows nothing.
func (l List) Misreads() []error {
	var misreads []error
	for _, e := range l {
		switch {
		case slices.Contains([]string{"any", "host", "internet", "lan"}, e.Name):
			misreads = append(misreads, fmt.Errorf("%s is a keyword of policies, and would be a DNS name here; "+
				"write addresses or subnets, or use egress_policy", e.Name))
		case input.IsRange(e.Name):
			subnets, err := parseRange(e.destination())
			if err == nil {
				err = fmt.Errorf("the range %s is taken for a name here; write it as %s", e.Name, subnets)
			}
			misreads = append(misreads, err)
		case input.LooksLikeAddress(e.Name):
			_, err := input.Address(e.Name)
			misreads = append(misreads, err)
		}
	}
	return misreads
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
			return e, notASubnet(word)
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

// notASubnet returns the error for a word that has a slash.
func notASubnet(word string) error {
	before, after, _ := strings.Cut(word, "/")
	switch {
	case strings.EqualFold(after, "tcp") || strings.EqualFold(after, "udp"):
		return fmt.Errorf("%s has a protocol, but ports in this list are always TCP; "+
			"write %s, or an address without a port for all protocols", quote(word), quote(before))
	case strings.Contains(after, ":"):
		return fmt.Errorf("%s: only a name or a single address can have a port; remove the port, or list the addresses", quote(word))
	case strings.Contains(after, ".") && input.LooksLikeAddress(before):
		_, err := input.Subnets(word)
		return err
	}
	return fmt.Errorf("%s is not a subnet; write it as 10.0.0.0/8", quote(word))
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
	if domain, found := strings.CutPrefix(name, "."); found && IsName(domain) {
		return fmt.Errorf("%s begins with a dot; write *.%s for the names below the domain, and %[2]s for itself", quote(word), domain)
	}
	if !IsName(base) {
		return fmt.Errorf("%s is neither a name nor an address; write api.github.com, *.pypi.org "+
			"(not pypi.org/simple, not a*.org; other letters than a to z as xn--…), or 10.0.0.0/8", quote(word))
	}
	if last := base[strings.LastIndexByte(base, '.')+1:]; strings.Trim(last, "0123456789") == "" {
		return fmt.Errorf("%s is neither a name nor an address: an address has four numbers of 0 to 255", quote(word))
	}
	// Anybody can register a name below a public suffix.
	if suffix, icann := publicsuffix.PublicSuffix(base); wild && suffix == base && (icann || strings.Contains(base, ".")) {
		return fmt.Errorf("%s would allow names that anybody can register; name the domains, as *.example.%s", quote(word), base)
	}
	return nil
}

// quote shortens and quotes user input for an error message.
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
