package compare

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/internal/dockerversion"
	"github.com/weftnet/weft/internal/plugin"
)

// interfaceChanges predicts the interfaces that lose their names. Docker before 29.8 takes only a prefix from a plugin.
//
// Upstream: Docker 28.0.0, 29.7.2: daemon/libnetwork/drivers/remote/driver.go, Join; fixed by moby/moby#52866.
func (sc Scope) interfaceChanges(before, after Networks, docker dockerversion.Version) ([]Change, error) {
	if docker.AtLeast(29, 8, 0) {
		return nil, nil
	}
	return sc.numberedInterfaces(before, after)
}

// numberedInterfaces returns the names that may change if Docker adds the first free number to a prefix. It connects
// a container's networks in random order, so the error tells of a name that two interfaces may then claim.
//
// Upstream: Docker 29.6.0: daemon/container_operations.go, allocateNetwork.
func (sc Scope) numberedInterfaces(before, after Networks) ([]Change, error) {
	var list []Change
	moved := sc.Moved(before, after)
	for _, s := range sc.Services {
		prefixOf := func(network string) string {
			byDefault := cmp.Or(after[network].Options[plugin.OptionIfacePrefix], "eth")
			return mode.Attachment{Prefix: byDefault}.Named(s.Attachments[network].InterfaceName).Prefix
		}
		exact := func(network string) bool {
			return s.Attachments[network].InterfaceName != "" && after[network].BuiltIn()
		}
		for _, network := range s.networks() {
			if s.Attachments[network].InterfaceName == "" || exact(network) || !slices.Contains(moved, network) {
				continue
			}
			prefix := prefixOf(network)
			nameStays := s.Attachments[network].InterfaceName == prefix+"0"
			rivals := slices.DeleteFunc(s.networks(), func(other string) bool { return other == network || prefixOf(other) != prefix })
			for _, other := range rivals {
				nameStays = nameStays && exact(other)
				number, err := strconv.Atoi(strings.TrimPrefix(s.Attachments[other].InterfaceName, prefix))
				if err == nil && exact(other) && number < len(rivals) {
					return nil, fmt.Errorf("service %s might not start: Docker before 29.8 can give the name %s to its interface on %s too; "+
						"choose an interface_name with a prefix of its own there, such as app0", s.Name, s.Attachments[other].InterfaceName, network)
				}
			}
			if !nameStays {
				now := prefix + " and the first free number"
				renamed := interfaceChange(s.Name, network, s.Attachments[network].InterfaceName, now)
				renamed.Text += "; before Docker 29.8, only a name such as lan0 stays: a prefix of its own, and 0"
				list = append(list, renamed)
			}
		}
	}
	return list, nil
}

func interfaceChange(service, network, old, now string) Change {
	what := fmt.Sprintf("the interface of %s on %s", service, network)
	return Change{Subject: what, Text: fmt.Sprintf("%s is named %s instead of %s", what, now, old), Effect: Harmless}
}
