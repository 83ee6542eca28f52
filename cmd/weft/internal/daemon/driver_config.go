package daemon

import (
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/overlay"
)

// driverConfig connects the driver to the other components. All but p.driver and p.ipam must be set.
func (p *components) driverConfig(s Settings, hostName, boot string, recordsLost bool, log *logrus.Logger) driver.Config {
	c := driver.Config{
		Egress:   p.egress,
		DNS:      p.dns,
		Networks: p.weft, Endpoints: p.run, RecordsLost: recordsLost, Kernel: p.kernel, Damaged: p.kernel.Damaged(), HasAddress: p.kernel.Bindable,
		Host: p.kernel, Links: p.kernel.Links, HostName: hostName, Cluster: p.cluster, RoutedGroups: p.cluster, Log: log,
		PublishSavedPolicies: p.cluster.PublishSavedPolicies,
		HookDue:              p.kernel.HookDue(), HostFirewall: s.hostFirewall == "true", RemoveSubInterface: p.kernel.RemoveSubInterface,
		BootID: boot, EngineRunning: engineRunning, DNSDefaultRoute: s.dnsDefaultRoute == "true",
		PacedLAN: p.kernel, CheckNewOverlay: p.checkNewOverlay,
		Discovery: p.discovery, OnLinkPrefixes: p.kernel.OnLinkPrefixes,
		Backends: map[string]mode.Backend{
			"bridge": mode.Bridge{}, "macvlan": mode.Parent{Kind: "macvlan"}, "ipvlan": mode.Parent{Kind: "ipvlan"},
			record.ModeOverlay: overlay.Backend{}, record.ModeRouted: mode.Routed{},
		},
	}
	c.HostBinding, _ = s.defaultBinding() // The plugin does not start with an invalid value.
	if s.scope == scopeGlobal {
		c.Swarm = p.cluster
	}
	if hasEngineSocket() {
		c.Names = (&engine.Names{Socket: engineSocket}).On
	}
	return c
}
