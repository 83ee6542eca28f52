package hoststatus

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// leaseFinding returns the finding for a lease that was not extended.
func leaseFinding(p poolstatus.Pool, l leases.LeaseStatus) health.Finding {
	subject := "address " + l.Address.String()
	if l.Name != "" {
		subject += " of " + l.Name
	}
	cause, _, _ := strings.Cut(l.LastError, ": "+errtext.CheckThat) // The finding has its own advice.
	if !l.Refused {
		return health.LeaseFailing.Of(subject, "%s", cause).About(l.Address.String())
	}
	f := health.LeaseRefused.Of(subject, "%s", strings.TrimPrefix(cause, errtext.LeaseRefused)).About(l.Address.String())
	reserved := slices.ContainsFunc(p.Names, func(n poolstatus.Name) bool { return n.Reserved && n.Address == l.Address })
	if l.Explicit || reserved {
		f = f.Doing("the address is fixed: reserve it at the router for %s, or choose another; then: docker restart CONTAINER", l.MAC)
	}
	return f.ForContainer(l.Name)
}

// addressChanges returns a finding for each running container that did not get the address of its name.
func addressChanges(p poolstatus.Pool) (list []health.Finding) {
	for _, c := range p.Changes {
		f := health.AddressChanged.Of(c.Container, "%s instead of %s: %s", c.To, c.From, c.Reason)
		list = append(list, f.About(c.To.String()))
	}
	return list
}
