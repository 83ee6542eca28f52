// Package ovs keeps the ports of containers in the database of Open vSwitch (RFC 7047). A port is weft's if its
// external_ids name the instance; no other is ever changed. Calls for different ports may run concurrently.
package ovs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// The external_ids of a port. Controllers add keys to its interface, and may set its tag and QoS. So the port lists
// what weft has set, and only that is compared.
const (
	keyInstance = "weft-instance"
	keyIDs      = "weft-ids"
	keyColumns  = "weft-columns"
)

// pause is how long Owned does not ask a server that hangs: repair calls it several times, and stops all networks.
const pause = 20 * time.Second

// Switch is the host's Open vSwitch.
type Switch struct {
	Socket, OnHost string // the path of ovsdb-server's socket, and how users write it
	Instance       string
	Links          interface {
		Index(name string) (int, error)
		NoOffload(name string) error
	}
	hung atomic.Pointer[time.Time]
}

// port is a port of weft's in the database.
type port struct {
	datapath.OVSPort
	id uuid
}

func (s *Switch) mark() list   { return list{"external_ids", "includes", pairs(keyInstance, s.Instance)} }
func named(name string) list   { return list{"name", "==", name} }
func pairs(k, v string) list   { return list{"map", list{list{k, v}}} }
func setOf[T any](x ...T) list { return list{"set", append([]T{}, x...)} }

func op(kind, table string, more object, where ...any) object {
	o := object{"op": kind, "table": table}
	if kind != "insert" {
		o["where"] = append(list{}, where...)
	}
	maps.Copy(o, more)
	return o
}

// require fails a transaction unless some row matches ("!="), or none ("==").
func require(table, until string, where ...any) object {
	return op("wait", table, object{"timeout": 0, "columns": list{"name"}, "until": until, "rows": list{}}, where...)
}

func (r row) id(key string) string {
	if i := slices.IndexFunc(r.IDs, func(p [2]string) bool { return p[0] == key }); i >= 0 {
		return r.IDs[i][1]
	}
	return ""
}

// read returns the type of each bridge's data path, and weft's ports, by name.
func (s *Switch) read(ctx context.Context) (map[string]string, map[string]port, error) {
	res, err := s.transact(ctx, op("select", "Bridge", object{"columns": list{"name", "datapath_type", "ports"}}),
		op("select", "Interface", object{"columns": list{"name", "external_ids"}}),
		op("select", "Port", object{"columns": list{"_uuid", "name", "tag", "trunks", "qos", "external_ids"}}, s.mark()))
	if err == nil {
		err = failure(res)
	}
	if err != nil {
		return nil, nil, err
	}
	s.hung.Store(nil)
	bridges, ports := parse(res)
	return bridges, ports, nil
}

func parse(res []result) (bridges map[string]string, ports map[string]port) {
	bridges, ports = map[string]string{}, map[string]port{}
	bridgeOf, interfaces := map[uuid]string{}, map[string]row{}
	for _, b := range res[0].Rows {
		bridges[b.Name] = b.Datapath
		for _, id := range b.Ports {
			bridgeOf[id] = b.Name
		}
	}
	for _, r := range res[1].Rows {
		interfaces[r.Name] = r
	}
	for _, r := range slices.DeleteFunc(res[2].Rows, func(r row) bool { return len(r.UUID) == 0 }) {
		columns := strings.Fields(r.id(keyColumns))
		p := datapath.OVSPort{Name: r.Name, Bridge: bridgeOf[r.UUID[0]], Trunks: r.Trunks, IDs: map[string]string{}, Shaped: len(r.QoS) > 0 && slices.Contains(columns, "qos")}
		if len(r.Tag) > 0 && slices.Contains(columns, "tag") {
			p.Tag = r.Tag[0]
		}
		for key := range strings.FieldsSeq(r.id(keyIDs)) {
			p.IDs[key] = interfaces[r.Name].id(key)
		}
		ports[r.Name] = port{p, r.UUID[0]}
	}
	return bridges, ports
}

func failure(res []result) error {
	if i := slices.IndexFunc(res, func(r result) bool { return r.Error != "" }); i >= 0 {
		return fmt.Errorf("ovsdb-server refuses: %.100q: %.300q", res[i].Error, res[i].Details)
	}
	return nil
}

// Owned returns weft's ports. known is false if the database cannot be read.
func (s *Switch) Owned(ctx context.Context) (all []datapath.OVSPort, known bool) {
	start := time.Now()
	if at := s.hung.Load(); at != nil && start.Sub(*at) < pause {
		return nil, false
	}
	_, ports, err := s.read(ctx)
	if err != nil && time.Since(start) >= callTime {
		s.hung.Store(&start)
	}
	for _, name := range slices.Sorted(maps.Keys(ports)) {
		all = append(all, ports[name].OVSPort)
	}
	return all, err == nil
}

// Ensure checks that the bridges of Open vSwitch in want exist, and adds or corrects each port in one transaction.
func (s *Switch) Ensure(ctx context.Context, want datapath.State, d *datapath.Done) error {
	var needed []string
	for _, b := range want.Bridges {
		if name, ok := strings.CutPrefix(b.Name, datapath.OVS); ok {
			needed = append(needed, name)
		}
	}
	for _, p := range want.OVSPorts {
		needed = append(needed, p.Bridge)
	}
	if len(needed) == 0 {
		return nil
	}
	bridges, have, err := s.read(ctx)
	if err != nil {
		return err
	}
	for _, name := range needed {
		if _, ok := bridges[name]; !ok {
			return fmt.Errorf("bridge %s does not exist in Open vSwitch; create it: ovs-vsctl add-br %[1]s", name)
		}
	}
	for _, p := range want.OVSPorts {
		if bridges[p.Bridge] == "netdev" { // reads the link like tcpdump: before its hooks, and with unfinished checksums
			if p.Marked {
				return fmt.Errorf("options rate_out, dscp and priority: bridge %s has the userspace data path, which bypasses them; remove them, or use datapath_type=system", p.Bridge)
			}
			if v, ok := want.Veth(p.Name); ok {
				err = s.Links.NoOffload(v.Peer)
			}
		}
		if err == nil && have[p.Name].String() != p.String() {
			err = s.write(ctx, p, have, d)
		}
		if err != nil {
			return fmt.Errorf("port %s of bridge %s: %w", p.Name, p.Bridge, err)
		}
	}
	return nil
}

// write adds a port, or changes it in place, so that it keeps its number and the keys of other programs.
func (s *Switch) write(ctx context.Context, p datapath.OVSPort, have map[string]port, d *datapath.Done) error {
	old, there := have[p.Name]
	ops, id := list{require("Bridge", "!=", named(p.Bridge))}, p.IDs["iface-id"]
	for _, o := range have {
		if o.Name == p.Name && o.Bridge != p.Bridge || o.Name != p.Name && id != "" && o.IDs["iface-id"] == id && s.gone(o.Name) {
			ops = append(append(ops, unplug(o)...), s.dropQoS(o.Name))
		}
	}
	unique := len(ops)
	if id != "" {
		ops = append(ops, require("Interface", "==", list{"external_ids", "includes", pairs("iface-id", id)}, list{"name", "!=", p.Name}))
	}
	// Without a mode, a port is a trunk of all VLANs.
	columns, owned := object{"vlan_mode": "access", "trunks": setOf(p.Trunks...)}, ""
	if len(p.Trunks) > 0 {
		columns["vlan_mode"] = "native-untagged"
	}
	if p.Tag != 0 {
		columns["tag"], owned = p.Tag, "tag "
	}
	if p.Shaped {
		columns["qos"], owned = list{"named-uuid", "qos"}, owned+"qos"
		ops = append(ops, s.dropQoS(p.Name), op("insert", "QoS", object{"uuid-name": "qos", "row": object{"type": "linux-noop", "external_ids": s.qosMark(p.Name)}}))
	}
	keys, ids := slices.Sorted(maps.Keys(p.IDs)), list{}
	for _, key := range keys {
		ids = append(ids, list{key, p.IDs[key]})
	}
	columns["external_ids"] = list{"map", [][2]string{{keyInstance, s.Instance}, {keyIDs, strings.Join(keys, " ")}, {keyColumns, owned}}}
	if there && old.Bridge == p.Bridge {
		drop := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(keys, maps.Keys(old.IDs)))))
		ops = append(ops, require("Port", "!=", named(p.Name), s.mark()), op("update", "Port", object{"row": columns}, named(p.Name)),
			op("mutate", "Interface", object{"mutations": list{list{"external_ids", "delete", setOf(drop...)}, list{"external_ids", "insert", list{"map", ids}}}}, named(p.Name)))
	} else { // the database refuses a name that another program's port has
		columns["name"], columns["interfaces"] = p.Name, list{"named-uuid", "link"}
		ops = append(ops, op("insert", "Interface", object{"uuid-name": "link", "row": object{"name": p.Name, "external_ids": list{"map", ids}}}),
			op("insert", "Port", object{"uuid-name": "port", "row": columns}),
			op("mutate", "Bridge", object{"mutations": list{list{"ports", "insert", list{"named-uuid", "port"}}}}, named(p.Bridge)))
	}
	res, err := s.transact(ctx, ops...)
	switch {
	case err != nil:
		return err
	case res[0].Error != "":
		return errors.New("the bridge has just been deleted")
	case id != "" && res[unique].Error != "":
		return fmt.Errorf("another port has iface-id %s; remove that one, which this names: ovs-vsctl find interface external_ids:iface-id=%[1]s", id)
	case failure(res) != nil:
		return failure(res)
	case !there:
		d.Made.OVSPorts = append(d.Made.OVSPorts, p)
	}
	d.Say("%s", p)
	return nil
}

// gone reports whether a port has outlived its link: after a boot, or because the server was away.
func (s *Switch) gone(name string) bool {
	_, err := s.Links.Index(name)
	return errors.Is(err, datapath.ErrAbsent)
}

// unplug takes a port out of its bridge. The database deletes it with its interface only at the commit, so the two let go
// of their QoS and iface-id first.
func unplug(p port) list {
	return list{require("Port", "!=", list{"_uuid", "==", p.id}),
		op("update", "Port", object{"row": object{"qos": setOf[uuid]()}}, named(p.Name)),
		op("update", "Interface", object{"row": object{"external_ids": list{"map", list{}}}}, named(p.Name)),
		op("mutate", "Bridge", object{"mutations": list{list{"ports", "delete", p.id}}}, named(p.Bridge))}
}

func (s *Switch) qosMark(name string) list { return pairs("weft-port", s.Instance+"/"+name) }

func (s *Switch) dropQoS(name string) object {
	return op("delete", "QoS", nil, list{"external_ids", "includes", s.qosMark(name)})
}

// Remove deletes ports. If the server is away, that is no error: containers must be able to end, and repair finds the
// ports by their mark.
func (s *Switch) Remove(ctx context.Context, ports []datapath.OVSPort) error {
	if len(ports) == 0 {
		return nil
	}
	_, have, err := s.read(ctx)
	var ops list
	for _, p := range ports {
		if old, ok := have[p.Name]; ok {
			ops = append(ops, unplug(old)...)
		}
		ops = append(ops, s.dropQoS(p.Name))
	}
	var res []result
	if err == nil {
		res, err = s.transact(ctx, ops...)
	}
	if err == nil || errors.Is(err, errAway) {
		return failure(res)
	}
	return err
}
