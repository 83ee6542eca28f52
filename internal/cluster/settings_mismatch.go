package cluster

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Space names the address space from which a host assigns the addresses of a subnet. "NAME/ORIGIN" is a space shared
// with other hosts; ORIGIN distinguishes spaces with the same name and may be empty. "/" means no shared space,
// "/TENANT" a tenant's space on one host, and "" unknown.
type Space string

// tenantSeparator is between the two parts of NAME if a shared space is a tenant's. Package ipam/space joins them.
const tenantSeparator = "..tenant-"

// OfTenant returns the space to advertise for a tenant's network. The name of a shared space has the tenant already.
func (name Space) OfTenant(tenant string) Space {
	if tenant != "" && (name == "" || name == "/") {
		return Space("/" + tenant)
	}
	return name
}

// tenant returns the network's tenant, or "". known is false if the advertisement has no spaces.
func (p Advertisement) tenant() (tenant string, known bool) {
	if len(p.Spaces) == 0 || p.Spaces[0] == "" {
		return "", false
	}
	name, origin, _ := strings.Cut(string(p.Spaces[0]), "/")
	if name == "" {
		return origin, true
	}
	_, tenant, _ = strings.Cut(name, tenantSeparator)
	return tenant, true
}

// checkTenant returns an error if two hosts have a network for different tenants.
func (p Advertisement) checkTenant(o Advertisement) error {
	here, knownHere := p.tenant()
	there, knownThere := o.tenant()
	if !knownHere || !knownThere || here == there {
		return nil
	}
	return fmt.Errorf("tenant %s, and here %s", cmp.Or(there, "(none)"), cmp.Or(here, "(none)"))
}

// Option returns the IPAM option that selects the named space. The name of an address server's space, "server=...",
// already is that option.
func (name Space) Option() string {
	shared, _, _ := strings.Cut(string(name), tenantSeparator)
	return strings.Replace("space="+shared, "space=server=", "server=", 1)
}

// checkSpaces rejects address spaces that do not belong to the subnets, or cannot be printed.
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

// Apart describes how the address spaces of a network differ between this host, p, and another host, o. It returns ""
// if they agree. With different spaces, both hosts may allocate the same address.
func (p Advertisement) Apart(o Advertisement) string {
	if len(p.Spaces) != len(o.Spaces) { // an advertisement may have no address spaces
		return ""
	}
	option := func(name string) string {
		if name == "" {
			return "without --ipam-opt space"
		}
		return "with --ipam-opt " + Space(name).Option()
	}
	for n, mine := range p.Spaces {
		theirs := o.Spaces[n]
		if mine == theirs || mine == "" || theirs == "" {
			continue
		}
		here, _, _ := strings.Cut(string(mine), "/")
		there, _, _ := strings.Cut(string(theirs), "/")
		if here == there {
			shared, _, _ := strings.Cut(here, tenantSeparator)
			return fmt.Sprintf("with another space %s than this host, as each has created its own", shared)
		}
		return fmt.Sprintf("%s, and this host %s", option(there), option(here))
	}
	return ""
}

// Fits returns an error if the settings of a network differ between two hosts.
func (p Advertisement) Fits(o Advertisement) error {
	if err := p.checkTenant(o); err != nil {
		return err
	}
	switch {
	case p.encryption() != o.encryption():
		return fmt.Errorf("encryption, %s, and here %s", o.encryption(), p.encryption())
	case !slices.Equal(p.Subnets, o.Subnets):
		return fmt.Errorf("subnet %s, and here %s", textOf(o.Subnets), textOf(p.Subnets))
	case p.Port != o.Port:
		return fmt.Errorf("port %d, and here %d", o.Port, p.Port)
	case p.MTU != o.MTU:
		return fmt.Errorf("mtu %d, and here %d", o.MTU, p.MTU)
	}
	return nil
}

// overlap returns a range of this host, p, and a range of another host, o, that overlap.
func (p Advertisement) overlap(o Advertisement) (mine, theirs netip.Prefix, ok bool) {
	for _, mine := range p.Ranges {
		for _, theirs := range o.Ranges {
			if mine.Overlaps(theirs) {
				return mine, theirs, true
			}
		}
	}
	return mine, theirs, false
}

func textOf(list []netip.Prefix) string {
	if len(list) == 0 {
		return "none"
	}
	var text []string
	for _, p := range list {
		text = append(text, p.String())
	}
	return strings.Join(text, ", ")
}

// mismatchRemedy says what to do about a network that does not fit on two hosts. It never advises an end of encryption.
func mismatchRemedy(p, o Advertisement) string {
	where := "one of the hosts"
	if (p.Encryption == EncryptionPeer{}) != (o.Encryption == EncryptionPeer{}) {
		where = "the host that does not encrypt it"
	}
	return "create the network again on " + where + ", with the options that it has on the other"
}
