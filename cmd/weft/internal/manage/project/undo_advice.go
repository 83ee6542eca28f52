package project

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// This file says what to do about the lines that --undo leaves: drivers without a mark, and pinned addresses.

// looksMigrated reports whether a network has the lines that weft migrate writes. The plugin may be gone, so its name
// is not known.
func (n network) looksMigrated() bool {
	isWeft := strings.Contains(n.Driver, "weft") || n.Driver != "" && n.Driver == n.IPAM.Driver
	return isWeft && !n.external() && slices.Contains([]string{"", "bridge", "macvlan"}, n.Options["mode"])
}

func (c config) looksMigrated() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.Networks)), network.looksMigrated)
}

// undoByHand says how to move a network back whose lines were pasted, or have lost their marks.
func (n network) undoByHand() []string {
	if !n.looksMigrated() {
		return nil
	}
	edit := fmt.Sprintf(`write "driver: %s" there`, cmp.Or(n.Options["mode"], "bridge"))
	if n.IPAM.Driver == n.Driver {
		edit += ` and "driver: default" under its ipam`
	}
	return []string{
		"    They lack weft's comments, which a formatter may have removed.",
		"    To move it back, " + edit + ", and repeat this command. Docker's drivers ignore weft's own options, such as a policy.",
	}
}

// hasSubnetFor reports whether the files give a network a subnet with an address.
func (n network) hasSubnetFor(address netip.Addr) bool {
	return slices.ContainsFunc(n.IPAM.Config, func(pool map[string]any) bool {
		subnet, err := netip.ParsePrefix(fmt.Sprint(pool["subnet"]))
		return err == nil && subnet.Contains(address)
	})
}

// pinsAfterUndo returns notes on the addresses that weft address pin has written for networks that leave weft. They
// stay, so it fails if one would lose its subnet.
func pinsAfterUndo(files []userFile, reverted config, sudo string) (notes []string, err error) {
	const pathLength = 5 // services, SERVICE, networks, KEY, ipv4_address
	for _, f := range files {
		for _, s := range composefile.Pin.Written(f.text) {
			address, err := netip.ParseAddr(fmt.Sprint(s.Value))
			if err != nil || len(s.Path) != pathLength {
				continue
			}
			service, key := s.Path[1], fmt.Sprint(s.Path[3])
			n, used := reverted.Networks[key]
			if !used || !n.movable() {
				continue
			}
			if !n.hasSubnetFor(address) {
				unpin := sudo + steps.Line("weft address pin --undo --network", reverted.networkName(key))
				return nil, fmt.Errorf("service %s: its pinned address %s needs a subnet that --undo removes; "+
					"if the project is down or weft is gone, delete that line in %s; otherwise, first type: %s", service, address, f.path, unpin)
			}
			notes = append(notes, fmt.Sprintf("The service %s keeps its pinned address, which stays in %s. "+
				"To end weft's reservation after the move, type: %sweft address forget %s", service, f.path, sudo, address))
		}
	}
	return notes, nil
}
