package leases

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// logNew logs a lease that a server has just granted.
func (t *Table) logNew(r Record) {
	t.manager.log.WithField("pool", t.subnet.String()).Infof("new lease of %s for %s: %s", r.subject(), r.Lease.Valid, r.parameters())
}

// LogChange logs a lease if more than its times has changed. It needs no lock.
func (t *Table) LogChange(before, now Record) {
	was, is := before.parameters(), now.parameters()
	if is != was {
		t.manager.log.WithField("pool", t.subnet.String()).Infof("changed lease of %s: %s; before: %s", now.subject(), is, was)
	}
}

// parameters describes a lease without its times: some servers renew only for the time that is left.
func (r Record) parameters() string {
	l := r.Lease
	var parts []string
	add := func(present bool, format string, value any) {
		if present {
			parts = append(parts, fmt.Sprintf(format, value))
		}
	}
	dns := slices.SortedFunc(slices.Values(l.DNS), netip.Addr.Compare) // A server may rotate them.
	add(l.Address.Addr().Is4(), "MAC %s", net.HardwareAddr(r.Identity.MAC[:]))
	add(l.Server.IsValid(), "server %s", l.Server)
	add(len(l.ServerDUID) > 0, "server DUID %x", l.ServerDUID)
	add(l.Router.IsValid(), "router %s", l.Router)
	add(len(dns) > 0, "DNS %s", dns)
	add(l.Domain != "", "domain %s", l.Domain)
	add(len(l.Search) > 0, "search %s", l.Search)
	add(l.MTU > 0, "MTU %d", l.MTU)
	add(len(l.Routes) > 0, "routes %v", l.Routes)
	return strings.Join(parts, ", ")
}
