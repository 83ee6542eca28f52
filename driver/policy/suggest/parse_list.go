package suggest

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/terminal"
)

// MaxListSize limits a file with the lists of one host, in bytes.
const MaxListSize = 64 << 20

// ParseList reads the output of `weft connections --json` on another host, and returns the list of the network that
// this host knows as local.
func ParseList(data []byte, local connections.Network) (connections.Network, error) {
	const advice = "save the output of `weft connections --json` on the other host, one host in each file"
	text, err := input.Text(data)
	if err != nil {
		return connections.Network{}, err
	}
	var lists []connections.Network
	if err := json.Unmarshal(text, &lists); err != nil {
		return connections.Network{}, fmt.Errorf("not a list of connections (%s); %s", oneLine(describeJSONError(err)), advice)
	}
	if slices.ContainsFunc(lists, func(n connections.Network) bool { return n.Host == "" }) { // as in the output of docker network inspect
		return connections.Network{}, fmt.Errorf("not a list of connections (it names no host); %s", advice)
	}
	lists = slices.DeleteFunc(lists, func(other connections.Network) bool { return !isSameNetwork(other, local) })
	if len(lists) == 0 {
		return connections.Network{}, fmt.Errorf("has no list of network %s; save the output of `weft connections %[1]s --json` on the other host",
			local.Title())
	}
	if len(lists) > 1 {
		return connections.Network{}, fmt.Errorf("has %d lists of network %s; %s", len(lists), local.Title(), advice)
	}
	list := lists[0]
	if list.Since.IsZero() {
		return list, fmt.Errorf("host %s has not recorded on network %s; start that there with `weft connections %[2]s --record 1h`, "+
			"and save the list again later", terminal.Word(list.Host), local.Title())
	}
	if list.OnlyRefused {
		return list, errors.New("has only the refused connections; save the list again, without --refused")
	}
	for i, c := range list.Connections {
		if !isValidEnd(c.From) || !isValidEnd(c.To) || c.Protocol == 0 && c.Port != 0 {
			return list, fmt.Errorf("connection %d lacks a valid kind, address or protocol; %s", i+1, advice)
		}
	}
	return list, nil
}

// describeJSONError words an error of the decoder without the names of Go's types.
func describeJSONError(err error) string {
	mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case !ok:
		return err.Error()
	case mismatch.Field == "":
		return "unexpected JSON " + mismatch.Value
	}
	return "unexpected " + mismatch.Value + " in " + mismatch.Field
}

// isSameNetwork reports whether two hosts mean the same network. IDs differ between hosts, and names may.
func isSameNetwork(a, b connections.Network) bool {
	switch {
	case a.VNI != 0 || b.VNI != 0:
		return a.VNI == b.VNI
	case len(a.RoutedSubnets) > 0 && len(b.RoutedSubnets) > 0:
		return slices.ContainsFunc(a.RoutedSubnets, b.RoutedSubnets[0].Overlaps)
	}
	return a.ID == b.ID || a.Name != "" && a.Name == b.Name
}

func isValidEnd(e connections.End) bool {
	kinds := []connections.Kind{connections.Container, connections.Host, connections.Gateway, connections.Outside, connections.Unknown}
	return slices.Contains(kinds, e.Kind) && e.Address.IsValid()
}
