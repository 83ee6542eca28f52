// Package ovs keeps the ports of containers in the database of Open vSwitch (RFC 7047). A port is weft's if its
// external_ids name the instance; no other is ever changed. Calls for different ports may run concurrently.
package ovs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// callTime limits a transaction. ownedTime limits the transaction of Owned, for which the repair of all networks waits.
const callTime, ownedTime = 3 * time.Second, time.Second

// Switch is the host's Open vSwitch.
type Switch struct {
	Socket, OnHost, Instance string // Socket is the path of ovsdb-server's socket in the plugin, OnHost its path on the host
	Index                    func(link string) (int, error)
	NoOffload                func(link string) error
}

// op returns an OVSDB operation on the rows that meet all conditions. The operation has one more JSON member, with the
// name member and the given value.
func op(kind, table, member string, value any, where ...any) object {
	return object{"op": kind, "table": table, member: value, "where": append(list{}, where...)}
}

// require returns an operation that fails a transaction unless some row meets the conditions (if the argument until is
// "!="), or unless no row does (if it is "==").
func require(table, until string, where ...any) object {
	return object{"op": "wait", "table": table, "timeout": 0, "columns": list{"name"}, "until": until, "rows": list{}, "where": where}
}

func named(name string) list      { return list{"name", "==", name} }
func has(key, value string) list  { return list{"external_ids", "includes", pairs(list{key, value})} }
func pairs(each ...any) list      { return list{"map", append(list{}, each...)} }
func setOf[T any](each ...T) list { return list{"set", append([]T{}, each...)} }
func insert(table string, row object) object {
	return object{"op": "insert", "table": table, "uuid-name": table, "row": row}
}

// database has the type of each bridge's data path, and weft's ports with their UUIDs, by name.
type database struct {
	bridges map[string]string
	ports   map[string]datapath.OVSPort
	uuids   map[string][2]string
}

func (s *Switch) read(ctx context.Context, limit time.Duration) (database, error) {
	res, err := s.transact(ctx, limit, op("select", "Bridge", "columns", list{"name", "datapath_type", "ports"}),
		op("select", "Interface", "columns", list{"name", "external_ids"}),
		op("select", "Port", "columns", list{"_uuid", "name", "tag", "trunks", "external_ids"}, has("weft-instance", s.Instance)))
	if err != nil {
		return database{}, err
	}
	return parse(res), nil
}

// parse returns the database's bridges and weft's ports. A port has only the values that weft has set, as its
// external_ids record: controllers add keys to its interface, and may set its tag.
func parse(res []result) database {
	db := database{map[string]string{}, map[string]datapath.OVSPort{}, map[string][2]string{}}
	bridgeOf, ids := map[[2]string]string{}, map[[2]string]string{} // ids has the external_ids of interfaces and ports, by name and key
	for _, r := range slices.Concat(res[0].Rows, res[1].Rows, res[2].Rows) {
		for _, id := range r.Ports {
			bridgeOf[id], db.bridges[r.Name] = r.Name, r.Datapath
		}
		for _, pair := range r.IDs {
			ids[[2]string{r.Name, pair[0]}] = pair[1]
		}
	}
	for _, r := range res[2].Rows {
		p := datapath.OVSPort{Name: r.Name, Bridge: bridgeOf[r.UUID], Trunks: r.Trunks, IDs: map[string]string{}}
		if len(r.Tag) > 0 && ids[[2]string{r.Name, "weft-tag"}] != "0" {
			p.Tag = r.Tag[0]
		}
		for key := range strings.FieldsSeq(ids[[2]string{r.Name, "weft-keys"}]) {
			p.IDs[key] = ids[[2]string{r.Name, key}]
		}
		db.ports[r.Name], db.uuids[r.Name] = p, r.UUID
	}
	return db
}

// Owned adds weft's ports to a State, or notes that the database cannot be read.
func (s *Switch) Owned(ctx context.Context, to *datapath.State) {
	db, err := s.read(ctx, ownedTime)
	to.NoOVS = err != nil
	to.OVSPorts = slices.SortedFunc(maps.Values(db.ports), func(a, b datapath.OVSPort) int { return strings.Compare(a.Name, b.Name) })
}

// Ensure checks that the bridges of Open vSwitch in want exist, and adds or corrects each port in one transaction.
func (s *Switch) Ensure(ctx context.Context, want datapath.State, d *datapath.Done) error {
	ports := slices.Clip(want.OVSPorts)
	for _, b := range want.Bridges {
		if name, ok := strings.CutPrefix(b.Name, datapath.OVS); ok {
			ports = append(ports, datapath.OVSPort{Bridge: name})
		}
	}
	if len(ports) == 0 {
		return nil
	}
	db, err := s.read(ctx, callTime)
	for i := 0; i < len(ports) && err == nil; i++ {
		p := ports[i]
		kind, there := db.bridges[p.Bridge]
		switch v, ok := want.Veth(p.Name); {
		case !there:
			err = fmt.Errorf("bridge %s does not exist in Open vSwitch; create it: ovs-vsctl add-br %[1]s", p.Bridge)
		case kind == "netdev" && p.Marked: // the userspace data path reads the link like tcpdump, before the netdev hooks
			err = fmt.Errorf("options rate_out, dscp and priority: bridge %s has the userspace data path, which bypasses them; "+
				"remove them, or use datapath_type=system", p.Bridge)
		case kind == "netdev" && ok: // the userspace data path does not complete offloaded checksums
			err = s.NoOffload(v.Peer)
		}
		if err == nil && p.Name != "" && db.ports[p.Name].String() != p.String() {
			err = s.write(ctx, p, db, d)
		}
	}
	return err
}

// write adds a port, or changes it in place, so that it keeps its number and the keys of other programs.
func (s *Switch) write(ctx context.Context, p datapath.OVSPort, db database, d *datapath.Done) error {
	ops, old, id := list{require("Bridge", "!=", named(p.Bridge))}, db.ports[p.Name], p.IDs["iface-id"]
	for _, o := range db.ports {
		if id != "" && o.IDs["iface-id"] == id && o.Name != p.Name {
			if _, err := s.Index(o.Name); errors.Is(err, datapath.ErrAbsent) { // the old port with this iface-id has outlived its link
				ops = append(ops, s.unplug(o.Name, db)...)
			}
		}
	}
	unique := len(ops)
	if id != "" { // if another interface had this iface-id too, a controller would move the traffic
		ops = append(ops, require("Interface", "==", has("iface-id", id), list{"name", "!=", p.Name}))
	}
	keys, ids := slices.Sorted(maps.Keys(p.IDs)), list{}
	for _, key := range keys {
		ids = append(ids, list{key, p.IDs[key]})
	}
	port := object{"vlan_mode": "access", "trunks": setOf(p.Trunks...), // without a vlan_mode, the port would be in all VLANs
		"external_ids": pairs(list{"weft-instance", s.Instance}, list{"weft-keys", strings.Join(keys, " ")}, list{"weft-tag", strconv.Itoa(p.Tag)})}
	if len(p.Trunks) > 0 {
		port["vlan_mode"] = "native-untagged"
	}
	if p.Tag != 0 {
		port["tag"] = p.Tag
	}
	if old.Bridge == p.Bridge {
		drop := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(keys, maps.Keys(old.IDs)))))
		ops = append(ops, require("Port", "!=", list{"_uuid", "==", db.uuids[p.Name]}), op("update", "Port", "row", port, named(p.Name)),
			op("mutate", "Interface", "mutations", list{
				list{"external_ids", "delete", setOf(drop...)},
				list{"external_ids", "insert", pairs(ids...)},
			}, named(p.Name)))
	} else { // the database refuses a name that another program's port has
		ops = append(ops, s.unplug(p.Name, db)...)
		port["name"], port["interfaces"] = p.Name, list{"named-uuid", "Interface"}
		if p.Shaped { // without a linux-noop QoS, Open vSwitch removes the rate limit's qdisc
			port["qos"] = list{"named-uuid", "QoS"}
			ops = append(ops, insert("QoS", object{"type": "linux-noop", "external_ids": pairs(list{"weft-port", s.Instance + "/" + p.Name})}))
		}
		ops = append(ops, insert("Interface", object{"name": p.Name, "external_ids": pairs(ids...)}), insert("Port", port),
			op("mutate", "Bridge", "mutations", list{list{"ports", "insert", list{"named-uuid", "Port"}}}, named(p.Bridge)))
	}
	switch res, err := s.transact(ctx, callTime, ops...); {
	case id != "" && res != nil && res[unique].Error != "":
		return fmt.Errorf("another port in Open vSwitch has iface-id %s; to find it: ovs-vsctl find interface external_ids:iface-id=%[1]s", id)
	case err != nil:
		return fmt.Errorf("port %s of bridge %s: %w", p.Name, p.Bridge, err)
	case old.Name == "":
		d.Made.OVSPorts = append(d.Made.OVSPorts, p)
	}
	d.Say("%s", p)
	return nil
}

// unplug removes a port of weft's, if there is one, and its QoS. The database deletes the port and its interface only
// at the commit, so unplug first clears their QoS and iface-id.
func (s *Switch) unplug(name string, db database) (ops list) {
	if id, ok := db.uuids[name]; ok {
		ops = list{require("Port", "!=", list{"_uuid", "==", id}), op("update", "Port", "row", object{"qos": setOf[any]()}, named(name)),
			op("update", "Interface", "row", object{"external_ids": pairs()}, named(name)),
			op("mutate", "Bridge", "mutations", list{list{"ports", "delete", id}}, named(db.ports[name].Bridge))}
	}
	return append(ops, object{"op": "delete", "table": "QoS", "where": list{has("weft-port", s.Instance+"/"+name)}})
}

// Remove deletes ports. An unreachable server is no error: containers must be able to stop, and repair finds the ports
// later.
func (s *Switch) Remove(ctx context.Context, ports []datapath.OVSPort) error {
	if len(ports) == 0 {
		return nil
	}
	db, err := s.read(ctx, callTime)
	for i := 0; i < len(ports) && err == nil; i++ {
		_, err = s.transact(ctx, callTime, s.unplug(ports[i].Name, db)...)
	}
	if errors.Is(err, errUnreachable) {
		return nil
	}
	return err
}
