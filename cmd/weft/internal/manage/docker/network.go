package docker

import (
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// Network is the definition of a network, in the form of docker network inspect. One to be created has no ID.
type Network struct {
	ID, Name, Driver, Scope string
	Attachable              bool
	ConfigFrom              struct{ Network string }
	Labels                  map[string]string
	engine.Settings
}

// CreateArgs returns the arguments of docker that create the network.
func (n Network) CreateArgs() []string {
	args := []string{"network", "create", "-d", n.Driver}
	add := func(flag, value string) {
		if value != "" {
			args = append(args, flag, value)
		}
	}
	addMap := func(flag string, values map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(values)) {
			add(flag, key+"="+values[key])
		}
	}
	add("--ipam-driver", n.IPAM.Driver)
	for _, s := range n.IPAM.Config {
		gateway, _, _ := strings.Cut(s.Gateway, "/") // Docker 20.10 shows an IPv6 gateway with a prefix length.
		add("--subnet", s.Subnet)
		add("--ip-range", s.IPRange)
		add("--gateway", gateway)
		addMap("--aux-address", s.AuxiliaryAddresses)
	}
	addMap("--ipam-opt", n.IPAM.Options)
	addMap("-o", n.Options)
	addMap("--label", n.Labels)
	if n.EnableIPv4 != nil && !*n.EnableIPv4 {
		args = append(args, "--ipv4=false")
	}
	if n.EnableIPv6 {
		args = append(args, "--ipv6")
	}
	if n.Internal {
		args = append(args, "--internal")
	}
	if n.Attachable {
		args = append(args, "--attachable")
	}
	return append(args, "--", n.Name)
}
