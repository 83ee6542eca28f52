package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netmanager"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// readNetworkManagers finds the programs that configure the host's links. It needs f.Host.
func (f *Facts) readNetworkManagers(root string) {
	host := netmanager.ReadHost(root)
	var err error
	f.Managers, err = host.Managers()
	f.NoteUnread(err)
	f.LinkClients = map[string]string{}
	for _, l := range f.Host.Links {
		if len(l.Foreign) > 0 {
			f.LinkClients[l.Name] = host.ClientOn(l.Name)
		}
	}
}

// checkNetworkManagers finds the managers that configure weft's links. It does not wait for an address: there may be no
// link yet, or repair may just have removed the address.
func checkNetworkManagers(f Facts) (list []health.Finding) {
	for _, m := range f.Managers {
		switch {
		case m.NeedsExclusion():
			links := cmp.Or(clipList(f.linksManagedBy(m)), "those of new networks")
			list = append(list, health.LinksManaged.Of(m.Name, "its configuration covers %s", links).Doing("%s", exclusionRemedy(m)))
		case m.Stale:
			list = append(list, health.LinksManaged.Of(m.Name, "it started before %s was changed", m.File).Doing("%s", exclusionRemedy(m)))
		}
	}
	return list
}

func (f Facts) linksManagedBy(m netmanager.Manager) (names []string) {
	for _, l := range f.Host.Links {
		if l.Ours && m.Manages(netmanager.Link{Name: l.Name, Kind: l.Kind}) {
			names = append(names, l.Name)
		}
	}
	return names
}

func exclusionRemedy(m netmanager.Manager) string {
	if m.NeedsExclusion() {
		return "type weft install; or " + m.ByHand
	}
	return "type " + m.Restart + ", which takes the host's links down for a moment"
}

// checkForeignAddresses finds other programs' addresses and routes on weft's links.
func checkForeignAddresses(f Facts) (list []health.Finding) {
	for _, l := range f.Host.Links {
		if len(l.Foreign) > 0 {
			list = append(list, f.foreignAddressFinding(l))
		}
	}
	return list
}

// foreignAddressFinding names the program by its configuration, because the kernel does not record who adds an address.
func (f Facts) foreignAddressFinding(l link) health.Finding {
	var additions []string
	for _, added := range l.Foreign {
		additions = append(additions, added.Description)
	}
	addedBy := func(program string) health.Finding {
		return health.ForeignAddress.Of("interface "+l.Name, "%s has added %s", program, clipList(additions))
	}
	if client := f.LinkClients[l.Name]; client != "" {
		return addedBy(client).Doing("stop %s on %s, and exclude that interface where it is started", client, l.Name)
	}
	target := netmanager.Link{Name: l.Name, Kind: l.Kind}
	var running []string
	for _, m := range f.Managers {
		switch {
		case !m.Running:
		case target.NamedByWeft() && (m.Stale || m.NeedsExclusion() && m.Manages(target)):
			return addedBy(m.Name).Doing("%s", exclusionRemedy(m))
		case m.Manages(target):
			return addedBy(m.Name).Doing("unless you want that, exclude %s in %s and restart %s", l.Name, m.File, m.Name)
		default:
			running = append(running, m.Name)
		}
	}
	finding := addedBy("a program or a user")
	finding.Do += ": " + removeForeign(l)
	if len(running) > 0 {
		finding.Do += "; if you have just excluded the interface, restart " + strings.Join(running, " and ")
	}
	return finding
}

// removeForeign returns the command that deletes what other programs have added to a link. It begins with the routes,
// because the kernel deletes some of them with an address.
func removeForeign(l link) string {
	var commands []string
	for _, added := range slices.Backward(l.Foreign) {
		commands = append(commands, steps.Line("ip", added.Object, "del", added.Value, "dev", l.Name))
	}
	return strings.Join(commands, " && ")
}
