package pin

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// chooseJobs plans the change of each selected container.
func (p *Plan) chooseJobs(ctx context.Context) error {
	networks, err := p.chooseNetworks()
	if err != nil {
		return err
	}
	selected, named := p.containers, len(p.options.Containers) > 0
	if named {
		if selected, err = p.inspectNamed(ctx); err != nil {
			return err
		}
	} else if p.options.Undo {
		p.noteUnusedPins(networks)
	}
	for _, c := range selected {
		attached := slices.ContainsFunc(networks, func(n status.Network) bool { return c.AttachedTo(n.Name) })
		switch {
		case !attached && !named:
		case !attached && p.options.Network != "":
			err = fmt.Errorf("container %s: not on network %s; leave out --network", c.Name, p.options.Network)
		case !attached:
			err = fmt.Errorf("container %s: on no network with weft as driver and --ipam-driver; choose its address with --ip instead", c.Name)
		case p.options.Undo:
			err = p.addJobs(c, p.addressesToUnpin(c, networks))
		default:
			err = p.planPins(ctx, c, networks)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// chooseNetworks returns the selected networks whose addresses weft assigns, with their names.
func (p *Plan) chooseNetworks() (list []status.Network, err error) {
	o := p.options
	isName := slices.ContainsFunc(o.Engine.Networks, func(n engine.Network) bool { return n.HasName(o.Network) })
	for _, n := range o.Engine.Networks {
		at := slices.IndexFunc(o.Networks, func(own status.Network) bool { return own.ID == n.ID })
		selected := n.HasName(o.Network) || !isName && strings.HasPrefix(n.ID, o.Network)
		if at >= 0 && selected && n.IPAM.Driver != "default" && n.Scope == "local" {
			own := o.Networks[at]
			own.Name = n.DockerName()
			list = append(list, own)
		}
	}
	if o.Undo && o.Network != "" && !isName && len(list) == 0 {
		return nil, fmt.Errorf("--network %s: not found; if Compose has removed it, bring the project up first; `%sweft status pools` lists the pins",
			o.Network, o.Host.Sudo)
	}
	if o.Network != "" && len(list) != 1 {
		return nil, fmt.Errorf("--network %s: not a local network with weft as driver and --ipam-driver; see docker network ls", o.Network)
	}
	slices.SortFunc(list, func(a, b status.Network) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// addressesOf returns the addresses that a function finds in a container's endpoints.
func addressesOf(c engine.Container, networks []status.Network, find func(engine.Endpoint) []netip.Addr) (list []address) {
	for _, n := range networks {
		e := c.Endpoint(n.Name)
		lan := cmp.Or(n.Options["parent"], n.Link) // The pool keeps the first name of a renamed parent.
		for _, a := range find(e) {
			at := slices.IndexFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(a) })
			if at < 0 {
				continue
			}
			order := ipam.Order{
				Address: a, Pool: n.Subnets[at].Pool, LAN: allocation.Scope(n.Tenant(), lan),
				Name: c.Name, MAC: e.MAC, Manual: e.IPAMConfig.Has(a),
			}
			list = append(list, address{Network: n.Name, Service: c.Service, Order: order})
		}
	}
	return list
}

// pinOf returns the plugin's pin of an address.
func (p *Plan) pinOf(a address) (poolstatus.Pin, bool) {
	for _, pin := range p.options.Pins {
		if pin.Address == a.Order.Address && space.TenantOf(pin.Space) == allocation.TenantOfScope(a.Order.LAN) {
			return pin, true
		}
	}
	return poolstatus.Pin{}, false
}

func (p *Plan) addressesToUnpin(c engine.Container, networks []status.Network) (list []address) {
	for _, a := range addressesOf(c, networks, fixedAddresses) {
		pin, pinned := p.pinOf(a)
		a.Order.Manual = pin.Manual
		if pinned {
			list = append(list, a)
		}
	}
	return list
}

// planPins plans to pin those of a container's addresses that Docker accepts. There must be one, and the first
// on each LAN must be among them.
func (p *Plan) planPins(ctx context.Context, c engine.Container, networks []status.Network) error {
	present := addressesOf(c, networks, pinnableAddresses)
	if len(present) == 0 && len(p.options.Containers) > 0 {
		return fmt.Errorf("container %s: has no address while it is stopped; %s", c.Name, remedy.Start(c.Name).Text("first type: "))
	}
	if len(present) == 0 {
		p.notef("The container %s is left out: it has no address while it is stopped.", c.Name)
		return nil
	}
	var list []address
	refused := 0
	for i, a := range present {
		p.noteOlderPins(a)
		if a.Order.Manual {
			if pin, _ := p.pinOf(a); pin.Name != c.Name {
				list = append(list, a)
			}
			continue
		}
		accepted, err := p.acceptsAddress(ctx, a, c.Image)
		if err != nil {
			return err
		}
		if accepted {
			list = append(list, a)
			continue
		}
		refused++
		firstOfNetwork := i == 0 || present[i-1].Network != a.Network
		if refused == len(present) || firstOfNetwork && p.isLAN(a.Network) {
			return fmt.Errorf("network %s: created without a subnet, so Docker refuses fixed addresses; create it again with --subnet %s (Compose: subnet in ipam.config)",
				a.Network, a.Order.Pool)
		}
		p.notef("Addresses in %s can still change: the network %s was created without that --subnet.", a.Order.Pool, a.Network)
	}
	return p.addJobs(c, list)
}

func (p *Plan) isLAN(network string) bool {
	return slices.ContainsFunc(p.options.Engine.Networks, func(n engine.Network) bool { return n.HasName(network) && p.options.LANs[n.ID] })
}

// noteOlderPins names the other pins that were made for the same name, as before a docker rm. They never expire.
func (p *Plan) noteOlderPins(a address) {
	for _, pin := range p.options.Pins {
		if pin.Name == a.Order.Name && pin.Address != a.Order.Address && a.Order.Pool.Contains(pin.Address) {
			p.notef("%s is also pinned for the name %s. A new container gets it only with --ip. If none needs it, type: %sweft address forget %[1]s",
				pin.Address, pin.Name, p.options.Host.Sudo)
		}
	}
}

// addJobs plans the change of a container's addresses. Those that the user has chosen concern only the plugin.
func (p *Plan) addJobs(c engine.Container, addresses []address) error {
	j := &job{Undo: p.options.Undo, Project: c.Project}
	for _, a := range addresses {
		if a.Order.Manual {
			p.jobs = append(p.jobs, &job{Undo: j.Undo, Addresses: []address{a}})
		} else {
			j.Addresses = append(j.Addresses, a)
		}
	}
	if len(j.Addresses) == 0 {
		return nil
	}
	if err := checkRestart(c); err != nil {
		return err
	}
	if j.Project.Name != "" {
		p.addToProject(j)
		return nil
	}
	j.Container = &c
	p.jobs = append(p.jobs, j)
	return nil
}

// addToProject merges the job of a service into that of its project. The service with the most files describes it.
func (p *Plan) addToProject(service *job) {
	at := slices.IndexFunc(p.jobs, func(j *job) bool { return j.Project.Name == service.Project.Name })
	if at < 0 {
		p.jobs = append(p.jobs, service)
		return
	}
	j := p.jobs[at]
	j.Addresses = append(j.Addresses, service.Addresses...)
	if len(service.Project.Files) > len(j.Project.Files) {
		j.Project = service.Project
	}
}

// checkRestart refuses a container that would not be the same after a restart.
func checkRestart(c engine.Container) error {
	switch {
	case c.HostConfig.AutoRemove:
		return fmt.Errorf("container %s: started with --rm, so stopping would remove it; run it again with --ip, or name only the other containers", c.Name)
	case c.State.Paused:
		return fmt.Errorf("container %s is paused; type: docker unpause %[1]s", c.Name)
	}
	return nil
}
