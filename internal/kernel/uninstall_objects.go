package kernel

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft"
)

// Uninstall removes all kernel objects of the instance and describes them for people. Only
// src_valid_mark stays: other programs may rely on it. It refuses while running containers use the objects.
func (k *Kernel) Uninstall(ctx context.Context) ([]string, error) {
	tables, err := k.firewall.Tables(ctx) // list the tables before Owned, which may create weft's table
	if err != nil {
		return nil, err
	}
	have, err := k.Owned(ctx)
	if err != nil {
		return nil, err
	}
	if err := k.unused(ctx, have); err != nil {
		return nil, err
	}
	if have.TableRoutes, err = k.links.AllTableRoutes(ctx); err != nil {
		return nil, err
	}
	have.Forward4, have.Forward6, have.SourceMarks, have.Hook = false, false, false, false
	if err := k.Remove(ctx, have); err != nil {
		return nil, err
	}
	if err := k.removeExemptions(ctx); err != nil {
		return nil, err
	}
	if have.NoOVS && slices.ContainsFunc(have.Veths, func(v datapath.Veth) bool { return v.Master == datapath.OVS }) {
		k.log.Warnf("ports may be left in Open vSwitch; to remove them: for p in $(ovs-vsctl --bare --columns=name find port external_ids:weft-instance=%s); "+
			"do ovs-vsctl del-port $p; ovs-vsctl --bare --columns=_uuid find qos external_ids:weft-port=%[1]s/$p | "+
			"xargs -r ovs-vsctl destroy qos; done", k.instance.Name)
	}
	removed := summarize(have)
	lines, err := k.uninstallForwarding(ctx) // Forwarding must end before its guard does.
	removed = append(removed, lines...)
	if err != nil {
		return removed, err
	}
	lines, err = k.Encrypt(ctx, datapath.WireGuardConfig{})
	if err != nil {
		return removed, err
	}
	if len(lines) > 0 {
		removed = append(removed, "WireGuard interface "+k.wgDevice.Name)
	}
	lines, err = k.EnsureIPsec(ctx, datapath.IPsec{})
	if err != nil {
		return removed, err
	}
	if len(lines) > 0 {
		removed = append(removed, "IPsec interface "+k.instance.IPsec())
	}
	lines, err = k.hook.Remove(ctx) // Remove also deletes weft's FORWARD rules that are at the wrong position
	for _, rule := range lines {
		removed = append(removed, "firewall rule "+rule)
	}
	if err != nil {
		return removed, err
	}
	if err := k.firewall.Drop(ctx); err != nil {
		return removed, err
	}
	for _, t := range tables {
		if strings.HasSuffix(t, " "+k.instance.Table) {
			removed = append(removed, "nftables table "+t)
		}
	}
	records := nft.CopyOf(k.instance.Table)
	if b, err := records.Read(); err != nil || len(b) > 0 {
		if err := records.Write(nil); err != nil {
			return removed, err
		}
		removed = append(removed, "the records of the stopped plugin")
	}
	there, err := k.fastPaths.Drop(ctx)
	if there && err == nil {
		removed = append(removed, "nftables table netdev "+k.instance.Table)
	}
	return removed, err
}

// summarize names the interfaces, routes and switch ports of s. The other objects are part of an interface or a table.
func summarize(s datapath.State) []string {
	var lines []string
	for _, b := range s.Bridges {
		if !b.Existing {
			lines = append(lines, "bridge "+b.Name)
		}
	}
	for _, v := range s.VXLANs {
		lines = append(lines, "VXLAN interface "+v.Name)
	}
	for _, p := range s.Parents {
		if !p.Existing {
			lines = append(lines, "interface "+p.Name)
		}
	}
	for _, c := range s.Children {
		lines = append(lines, "interface "+c.Name)
	}
	for _, v := range s.Veths {
		lines = append(lines, "interface "+v.Name)
	}
	for _, p := range s.OVSPorts {
		lines = append(lines, "Open vSwitch port "+p.Name)
	}
	if len(s.Routes)+len(s.TableRoutes) > 0 {
		lines = append(lines, "weft's routes")
	}
	if len(s.Rules) > 0 {
		lines = append(lines, "weft's routing rules")
	}
	return lines
}

// unused returns an error if running containers use the instance's objects. Without the plugin's records, it must
// assume that any sub-interface in a container may be on one of the instance's parent links.
func (k *Kernel) unused(ctx context.Context, have datapath.State) error {
	const advice = "stop these containers first, with docker stop or docker compose down"
	users := 0
	for _, v := range have.Veths {
		if v.Peer == "" {
			users++
		}
	}
	if users > 0 {
		return fmt.Errorf("uninstall: running containers use %d of the interfaces; %s", users, advice)
	}
	if len(have.Parents)+len(have.Children) == 0 {
		return nil
	}
	subs, err := k.AllSubInterfaces(ctx)
	if err != nil {
		return fmt.Errorf("uninstall: cannot tell whether containers use the interfaces: %w; %s", err, advice)
	}
	for _, s := range subs {
		if s.Name == "" && !s.Other {
			return fmt.Errorf("uninstall: a running container has a macvlan or ipvlan interface, with MAC address %s; %s", s.MAC, advice)
		}
	}
	return nil
}

// Others returns the names of other instances that have kernel objects, or their interfaces if the
// name is unknown.
func (k *Kernel) Others(ctx context.Context) ([]string, error) {
	tables, err := k.firewall.Tables(ctx)
	if err != nil {
		return nil, err
	}
	all, err := k.links.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	var others []string
	known := map[uint32]bool{}
	for _, t := range tables {
		_, t, _ = strings.Cut(t, " ")
		name, ok := strings.CutPrefix(t, datapath.TableName+"_")
		if t == datapath.TableName {
			name, ok = datapath.DefaultInstance, true
		}
		if in, err := datapath.InstanceOf(name); ok && err == nil && t != k.instance.Table && !known[in.Group] {
			others, known[in.Group] = append(others, name), true
		}
	}
	for _, l := range all {
		if l.Another() && !known[l.Group] {
			others = append(others, "that has interface "+l.Name)
		}
	}
	return others, nil
}
