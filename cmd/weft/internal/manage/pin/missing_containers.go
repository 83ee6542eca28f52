package pin

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// inspectNamed returns the containers that the user has named.
func (p *Plan) inspectNamed(ctx context.Context) ([]engine.Container, error) {
	list, missing, err := p.inspect(ctx, p.options.Containers...)
	if len(missing) > 0 {
		return nil, p.notContainer(missing[0])
	}
	return list, err
}

// notContainer returns the error for an argument that names no container.
func (p *Plan) notContainer(word string) error {
	o := p.options
	if slices.ContainsFunc(o.Engine.Networks, func(n engine.Network) bool { return n.HasName(word) }) {
		o.Network, o.Containers = word, nil
		return fmt.Errorf("%s: a network, not a container; type: %s%s", word, o.Host.Sudo, steps.Line("weft", o.args(o.Undo)...))
	}
	if _, err := netip.ParseAddr(word); err == nil {
		return fmt.Errorf("%s: an address, not a container; name only the container, or choose its address with --ip (Compose: ipv4_address)", word)
	}
	var names []string
	for _, c := range p.containers {
		if word != "" && c.Service == word {
			names = append(names, c.Name)
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("%s: a Compose service, not a container; write %s instead", word, strings.Join(names, " or "))
	}
	if at := slices.IndexFunc(o.Pins, func(pin poolstatus.Pin) bool { return pin.Name == word }); at >= 0 && o.Undo {
		return fmt.Errorf("container %s: not found, but %s is pinned for it; %s", word, o.Pins[at].Address, p.unusedPinAdvice(o.Pins[at]))
	}
	return fmt.Errorf("container %s: not found; write a name that docker ps shows, or --network NAME", word)
}

// noteUnusedPins names the networks' pins that no container requests, as after Compose's down.
func (p *Plan) noteUnusedPins(networks []status.Network) {
	for _, pin := range p.options.Pins {
		hasPin := func(n status.Network) bool {
			inSubnet := slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(pin.Address) })
			return inSubnet && n.Tenant() == space.TenantOf(pin.Space)
		}
		if slices.ContainsFunc(networks, hasPin) && !p.requested(pin.Address) {
			p.unusedPins = true
			p.notef("%s is pinned for %s, but no container has it; %s", pin.Address, pin.Name, p.unusedPinAdvice(pin))
		}
	}
}

// requested reports whether any container has an address as its --ip or --ip6. Networks may share a subnet.
func (p *Plan) requested(a netip.Addr) bool {
	for _, c := range p.containers {
		for _, e := range c.Endpoints {
			if e.IPAMConfig.Has(a) {
				return true
			}
		}
	}
	return false
}

func (p *Plan) unusedPinAdvice(pin poolstatus.Pin) string {
	return fmt.Sprintf("bring its Compose project up and repeat this command, or type: %sweft address forget %s", p.options.Host.Sudo, pin.Address)
}
