package explain

import (
	"fmt"
	"net"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/engine"
)

// egressAllowlist returns the name of the sender's network and the entries of its egress_allow that count for the
// sender, if that option applies to the receiver.
func (f *Facts) egressAllowlist() (string, allowlist.List) {
	from, _ := f.From.endpoint()
	to, _ := f.To.endpoint()
	n, ok := f.network(from.Network)
	if !ok || n.Options["egress_allow"] == "" || to.Network == from.Network {
		return "", nil
	}
	if f.To.Kind == Address && slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(f.To.Addr) }) {
		return "", nil // the receiver is a container of this network on another host
	}
	return from.NetworkName, egressAllowOf(n).For(endpointStatus(f.Endpoints, from).Groups)
}

// egressAllowOf returns a network's egress_allow, with the entries of all groups.
func egressAllowOf(n status.Network) allowlist.List {
	list, _ := allowlist.Parse(n.Options["egress_allow"]) // the plugin has validated the option
	return list
}

// endpointStatus returns what weft knows of an endpoint, or the zero value.
func endpointStatus(known []status.Endpoint, e engine.Endpoint) status.Endpoint {
	if i := slices.IndexFunc(known, func(x status.Endpoint) bool { return x.ID == e.ID }); i >= 0 {
		return known[i]
	}
	return status.Endpoint{}
}

// listed reports whether egress_allow allows the receiver's address.
func (f *Facts) listed(list allowlist.List) bool {
	return list.Reaches(f.To.Addr, f.Port, f.To.Kind == ThisHost)
}

// redirected reports whether egress_allow sends the packet to weft's proxy or DNS server on this host.
func (f *Facts) redirected() bool {
	by, list := f.egressAllowlist()
	if f.UDP {
		return by != "" && f.Port == stubresolver.Port && !f.listed(list)
	}
	return by != "" && f.Port != 0 && !f.listed(list)
}

// site reports whether the user gave the receiver as a DNS name.
func (f *Facts) site() bool { return f.To.Kind == Address && f.To.Named }

// checkEgress checks that egress_allow lists the receiver, or may list its name. The probe cannot show this,
// because weft's proxy accepts the connection before it decides.
func (w *pathCheck) checkEgress() {
	by, list := w.egressAllowlist()
	if by == "" || w.Port == 0 || w.UDP || w.listed(list) {
		return
	}
	if w.site() && !list.Name(w.To.Name, w.Port) || w.To.Kind == ThisHost || !list.NamesAt(w.Port) {
		w.block("host", w.egressRefused())
	}
}

// egressRefused returns the cause for a receiver that egress_allow lacks. An entry without a port opens all ports for
// the whole network, so the remedy says that.
func (f *Facts) egressRefused() cause {
	from, _ := f.From.endpoint()
	n, _ := f.network(from.Network)
	_, list := f.egressAllowlist()
	entry := f.To.Addr.String()
	allowed := "all traffic to that address"
	group := everyContainer
	if f.Port != 0 && !f.UDP {
		if f.site() && !list.Name(f.To.Name, f.Port) {
			entry = f.To.Name
		}
		entry = net.JoinHostPort(entry, fmt.Sprint(f.Port))
		allowed = "that"
		group = f.smallestGroup(n, endpointStatus(f.Endpoints, from).Groups)
	}
	senders := "all containers"
	if group != everyContainer {
		senders = "group " + group
		entry = group + " -> " + entry
	}
	value := n.Options["egress_allow"] + "; " + entry
	if extended, err := allowlist.Parse(value); err == nil {
		value = extended.String()
	}
	do := fmt.Sprintf("to allow %s for %s of network %s: %s",
		allowed, senders, from.NetworkName, f.changeAdvice(from, netchange.Option("egress_allow", value)))
	if f.To.Kind == Container { // With an entry, weft would still keep two bridges apart.
		do = f.joinAdvice()
	}
	return cause{EgressRefused, from.NetworkName, fmt.Sprintf("egress_allow of network %s does not allow it", from.NetworkName), do}
}
