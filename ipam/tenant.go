package ipam

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/ipam/space"
)

// suggestTenant adds the option tenant to the error about a subnet that is in use, if the option would help.
func suggestTenant(k space.Pool, inUse error) error {
	switch {
	case k.Tenant() != "":
		return fmt.Errorf("%w; both networks are of tenant %s, and only different tenants may overlap", inUse, k.Tenant())
	case k.Local():
		return fmt.Errorf("%w; for isolated networks in one subnet, give each its own --ipam-opt tenant=NAME "+
			"(Compose 2.0 to 5.5.0 drops ipam: options; use a later one, or docker network create)", inUse)
	}
	return inUse
}

// checkSpaceNamed rejects an order without a space that may refer to a tenant. Tenants have the same addresses and
// names, so even a single match may be the wrong one.
func (i *IPAM) checkSpaceNamed(o Order) error {
	if o.Space != "" {
		return nil
	}
	var candidates []space.Pool
	for _, p := range i.poolsWhere(o.matchesPool) {
		if !p.Global() && p.mayConcern(o) {
			candidates = append(candidates, p.Pool)
		}
	}
	if o.Do == "forget" {
		for _, e := range i.savedBindingsOf(o) {
			candidates = append(candidates, e.Pool)
		}
	}
	if !slices.ContainsFunc(candidates, func(k space.Pool) bool { return k.Tenant() != "" }) {
		return nil
	}
	var flags []string
	for _, k := range candidates {
		flags = append(flags, "--space "+space.Selector(k.SpaceName()))
	}
	slices.Sort(flags)
	return fmt.Errorf("%s: may belong to a tenant, so the space must be named; add `%s`", o.subject(), strings.Join(slices.Compact(flags), "` or `"))
}
