package hostrules

import (
	"net/netip"
	"slices"
	"strings"
)

// Link is an interface of the host that has addresses.
type Link struct {
	Name  string
	Addrs []netip.Prefix // the primary address of each IP family comes first
}

// ParseLinks parses the output of ip -oneline address show. It leaves out loopback and link-local addresses.
func ParseLinks(text string) (list []Link) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line) // such as "2: eth0 inet 10.0.0.5/24 …"
		if len(words) < 4 {
			continue
		}
		name, addr := words[1], ParsePrefix(words[3])
		if !addr.Addr().IsGlobalUnicast() {
			continue
		}
		i := slices.IndexFunc(list, func(l Link) bool { return l.Name == name })
		if i < 0 {
			i = len(list)
			list = append(list, Link{Name: name})
		}
		list[i].Addrs = append(list[i].Addrs, addr)
	}
	return list
}
