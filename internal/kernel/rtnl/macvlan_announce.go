package rtnl

import (
	"errors"
	"fmt"
	"net/netip"
)

// WhileUp sets a link up, calls f with its index, and sets it down again.
func (l *Links) WhileUp(name string, f func(index int) error) error {
	index, err := l.Index(name)
	if err == nil {
		err = l.change.setUp(index, true)
	}
	if err != nil {
		return fmt.Errorf("set %s up: %w", name, err)
	}
	err = f(index)
	return errors.Join(err, l.change.setUp(index, false))
}

// ShimTo returns the link through which the host routes an address, if that is another program's macvlan on a parent.
func (l *Links) ShimTo(a netip.Addr, parent int) (index int, ok bool) {
	routes, err := l.RouteTo(a)
	if err != nil || len(routes) == 0 || routes[0].LinkIndex == parent {
		return 0, false
	}
	x, err := l.At(routes[0].LinkIndex)
	return x.Index, err == nil && x.Kind == kindMacvlan && !x.mine && !x.otherNetns && x.peer == parent
}
