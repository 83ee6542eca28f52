package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/internal/engine"
)

// checkHost refuses a host on which the plugin fails every call, and warns of one on which it may not work.
func checkHost(info engine.Info, warn func(string)) error {
	missing, _ := hostinfo.MissingNftables() // The plugin may have rights that this command lacks.
	if err := checkNftables(missing, warn); err != nil {
		return err
	}
	if info.Snap() {
		warn("this Docker is a snap, whose confinement probably stops weft; if so, install Docker from a .deb or .rpm package")
	}
	return nil
}

// checkNftables only warns of a missing expression: the plugin starts without it, and its IPAM driver works.
func checkNftables(missing []hostinfo.Feature, warn func(string)) error {
	if slices.Contains(missing, hostinfo.Nftables) {
		return errors.New("install: the kernel lacks nftables; type modprobe nf_tables, or boot a kernel with CONFIG_NF_TABLES_INET")
	}
	var names []string
	for _, feature := range missing {
		names = append(names, feature.Name)
	}
	if len(names) > 0 {
		warn("the kernel lacks " + strings.Join(names, " and ") + ", so weft's networks will fail; " +
			"install the kernel's modules or a newer kernel (on WSL2, type wsl --update)")
	}
	return nil
}
