package driver

import (
	"errors"
	"fmt"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
)

// kernelLimits describes what the kernel refuses in a user namespace.
type kernelLimits interface {
	// Rootless reports whether the plugin runs in the namespaces of rootless Docker.
	Rootless() bool
	// WritesPackets reports whether the kernel accepts rules that write into packets.
	WritesPackets() bool
}

// rootlessAdvice ends the errors about options that need egress=driver.
const rootlessAdvice = "with -o egress=driver, published ports answer only inside rootless Docker's namespace"

// adaptToRootless makes egress=engine the default under rootless Docker, because only the engine can have RootlessKit
// open a port on the real host. It rejects networks that need the LAN or other hosts.
func (d *Driver) adaptToRootless(n *record.Network) error {
	if !d.kernel.Rootless() {
		return nil
	}
	o := &n.Options
	switch {
	case n.Mode != record.ModeBridge:
		return fmt.Errorf("mode %s: the LAN and other hosts cannot reach the addresses of rootless Docker's containers; "+
			"use a bridge network with -p, or a Docker that runs as root", n.Mode)
	case o.Discovery.On():
		return errors.New("option discovery: rootless Docker gets no multicast from the LAN; remove the option, or use a Docker that runs as root")
	case o.Egress != "" || n.Internal:
		return nil
	}
	o.Egress = record.EgressEngine
	if limits := mode.BypassedLimits(*n); len(limits) > 0 {
		return fmt.Errorf("rootless Docker: the default is egress=engine, whose traffic bypasses policies and NAT options; for %s, choose -o egress=driver; %s",
			record.Clip(limits[0]), rootlessAdvice)
	}
	if !o.Policy.Zero() || o.Rates != (record.Rates{}) || !o.Masquerade {
		return errors.New("rootless Docker: the default is egress=engine, whose traffic bypasses policies, rates and enable_ip_masquerade=false; " +
			"choose -o egress=engine or -o egress=driver; " + rootlessAdvice)
	}
	if err := validateBridge(*n, record.EgressEngine); err != nil && validateBridge(*n, record.EgressDriver) == nil {
		return fmt.Errorf("rootless Docker: the default is egress=engine: %w; %s", err, rootlessAdvice)
	}
	return nil
}

// validateBridge returns the error that a bridge network would get with the given egress.
func validateBridge(n record.Network, egress record.Egress) error {
	n.Options.Egress = egress
	n.MTU = 1500 // the real one is not chosen yet
	return mode.Bridge{}.Validate(&n)
}

// checkNetworkWrites rejects the options of a new network that need writes into packets, if the kernel refuses these.
func (d *Driver) checkNetworkWrites(o record.Options) error {
	switch {
	case d.kernel.WritesPackets():
		return nil
	case o.Rates.Marked:
		return packetWritesError("dscp", "remove the option")
	case o.Publish == record.PublishAll:
		return packetWritesError("publish=all", "use publish=host")
	}
	return nil
}

// checkEndpointWrites is checkNetworkWrites for a new endpoint.
func (d *Driver) checkEndpointWrites(e record.Endpoint) error {
	switch {
	case d.kernel.WritesPackets():
		return nil
	case e.Rates.Marked:
		return packetWritesError("dscp", "remove the option")
	case e.Service.Shared.IsValid():
		return packetWritesError("vip", "remove the option, and reach the containers by name")
	}
	return nil
}

func packetWritesError(option, remedy string) error {
	return fmt.Errorf("option %s: needs rules that write into packets, which this kernel refuses in a user namespace, "+
		"such as an unprivileged LXC guest; %s", option, remedy)
}
