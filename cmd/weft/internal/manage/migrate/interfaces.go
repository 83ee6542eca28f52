package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/internal/plugin"
)

// interfaceName returns the name that a service requests for its interface on a network, or "".
func (s service) interfaceName(key string) string {
	option, _ := endpointSetting[map[string]any](s, key, "driver_opts")[plugin.OptionIfName].(string)
	return cmp.Or(endpointSetting[string](s, key, "interface_name"), option)
}

// interfaceChanges predicts the interfaces that lose their names. Docker before 29.8 takes only a prefix from a plugin.
func (p *Plan) interfaceChanges(ctx context.Context, before, after networkSet) ([]change, error) {
	list, conflict := p.config.numberedInterfaces(before, after)
	if len(list) == 0 && conflict == nil {
		return nil, nil
	}
	info, err := p.options.Docker.Info(ctx)
	if err != nil {
		return nil, err
	}
	var major, minor int
	_, _ = fmt.Sscanf(info.ServerVersion, "%d.%d", &major, &minor) // An unknown version counts as an old one.
	if slices.Compare([]int{major, minor}, []int{29, 8}) >= 0 {
		return nil, nil
	}
	return list, conflict
}

// numberedInterfaces returns the names that may change if Docker adds the first free number to a prefix. It connects
// a container's networks in random order, so the error tells of a name that two interfaces may then claim.
func (c config) numberedInterfaces(before, after networkSet) ([]change, error) {
	var list []change
	moved := c.movedKeys(before, after)
	for _, name := range sortedKeys(c.Services) {
		s := c.Services[name]
		prefixOf := func(key string) string {
			byDefault := cmp.Or(after[c.networkName(key)].Options[plugin.OptionIfacePrefix], "eth")
			return mode.Attachment{Prefix: byDefault}.Named(s.interfaceName(key)).Prefix
		}
		exact := func(key string) bool { return s.interfaceName(key) != "" && after[c.networkName(key)].builtIn() }
		for _, key := range s.networks() {
			if s.interfaceName(key) == "" || exact(key) || !slices.Contains(moved, key) {
				continue
			}
			prefix := prefixOf(key)
			kept := s.interfaceName(key) == prefix+"0"
			rivals := slices.DeleteFunc(s.networks(), func(other string) bool { return other == key || prefixOf(other) != prefix })
			for _, other := range rivals {
				kept = kept && exact(other)
				number, err := strconv.Atoi(strings.TrimPrefix(s.interfaceName(other), prefix))
				if err == nil && exact(other) && number < len(rivals) {
					return nil, fmt.Errorf("service %s might not start: Docker before 29.8 can give the name %s to its interface on %s too; "+
						"choose an interface_name with a prefix of its own there, such as app0", name, s.interfaceName(other), key)
				}
			}
			if !kept {
				now := prefix + " and the first free number"
				renamed := interfaceChange(name, c.networkName(key), s.interfaceName(key), now)
				renamed.text += "; before Docker 29.8, only a name such as lan0 stays: a prefix of its own, and 0"
				list = append(list, renamed)
			}
		}
	}
	return list, nil
}

func interfaceChange(service, network, old, now string) change {
	what := fmt.Sprintf("the interface of %s on %s", service, network)
	return change{subject: what, text: fmt.Sprintf("%s is named %s instead of %s", what, now, old)}
}
