package create

import (
	"fmt"
	"maps"
	"strings"
)

// ComposeChanges returns the lines that change a network of a Compose file. An option with the value "" is one to remove.
func ComposeChanges(name string, options map[string]string, ipv6 *bool, addedSubnets []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "networks:\n  %s:\n", yamlText(name))
	if ipv6 != nil {
		fmt.Fprintf(&b, "    enable_ipv6: %t\n", *ipv6)
	}
	for _, subnet := range addedSubnets {
		fmt.Fprintf(&b, "    ipam:\n      config:\n        - subnet: %s\n", subnet)
	}
	set := maps.Clone(options)
	for _, key := range sortedKeys(options) {
		if options[key] == "" {
			fmt.Fprintf(&b, "    # without %s in driver_opts\n", yamlText(key))
			delete(set, key)
		}
	}
	writeOptions(&b, "    ", "driver_opts:", set)
	return strings.TrimSuffix(b.String(), "\n")
}
