package cluster

import (
	"fmt"
	"strings"
)

// Space names the address space from which a host assigns the addresses of a subnet. "NAME/ORIGIN" is a space shared
// with other hosts; ORIGIN distinguishes spaces with the same name and may be empty. "/" means no shared space, and ""
// unknown.
type Space string

// checkSpaces rejects spaces that do not belong to the subnets, or cannot be printed.
func (p Advertisement) checkSpaces() error {
	if n := len(p.Spaces); n > 0 && n != len(p.Subnets) {
		return fmt.Errorf("advertisement of %s: %d spaces for %d subnets", p.Host, n, len(p.Subnets))
	}
	for _, s := range p.Spaces {
		if name, origin, ok := strings.Cut(string(s), "/"); s != "" && (!ok || name != "" && !IsID(name) || origin != "" && !IsID(origin)) {
			return fmt.Errorf("advertisement of %s: %.64q is not a valid address space", p.Host, s)
		}
	}
	return nil
}

// Apart says how the address spaces of a network differ between this host, p, and another one, or returns "".
// If they do, both hosts may assign one address.
func (p Advertisement) Apart(o Advertisement) string {
	if len(p.Spaces) != len(o.Spaces) { // an older release does not advertise them
		return ""
	}
	option := func(name string) string {
		if name == "" {
			return "without --ipam-opt space"
		}
		return "with --ipam-opt space=" + name
	}
	for n, mine := range p.Spaces {
		theirs := o.Spaces[n]
		if mine == theirs || mine == "" || theirs == "" {
			continue
		}
		here, _, _ := strings.Cut(string(mine), "/")
		there, _, _ := strings.Cut(string(theirs), "/")
		if here == there {
			return fmt.Sprintf("with another space %s than this host, as each has created its own", here)
		}
		return fmt.Sprintf("%s, and this host %s", option(there), option(here))
	}
	return ""
}
