package record

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// LostLinks returns the names of the endpoints' sub-interfaces that match nothing in found by name, MAC address or IP
// address. With NET_ADMIN, a container can change all three. So a sub-interface in a container that matches no endpoint
// could belong to any of them, and LostLinks returns an error.
func LostLinks(all []Endpoint, found []datapath.Sub) (map[string]bool, error) {
	gone, by := make(map[string]bool, len(all)), map[string][]string{}
	for _, e := range all {
		name := PeerEnd(e.ID)
		gone[name] = true
		by[e.MAC.String()] = append(by[e.MAC.String()], name)
		for _, a := range e.Addrs {
			by[a.Addr().String()] = append(by[a.Addr().String()], name)
		}
	}
	for _, s := range found {
		names := append(slices.Clone(by[s.MAC.String()]), s.Name)
		for _, a := range s.Addrs {
			names = append(names, by[a.String()]...)
		}
		if len(names) == 1 && s.Name == "" && !s.Other {
			return nil, fmt.Errorf("the sub-interface with MAC address %s matches no endpoint", s.MAC)
		}
		for _, name := range names {
			delete(gone, name)
		}
	}
	return gone, nil
}
