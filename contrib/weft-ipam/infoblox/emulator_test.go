package infoblox_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go4.org/netipx"

	"github.com/weftnet/weft/contrib/weft-ipam/infoblox"
	lt "github.com/weftnet/weft/contrib/weft-ipam/ledger/ledgertest"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

// emulator is a fake Infoblox grid. It follows WAPI's public description, Infoblox's Go client, and errors that users
// of real grids have reported. Its pages have three objects. Where a grid's behavior is not documented, it assumes the
// worse case for weft: it lets networks nest, puts a fixed address on top of a lease or a host record, and lists the
// free addresses of a range as used.
type emulator struct {
	t      *testing.T
	rows   []*row
	lastID int
	pages  map[string][]object
	denied string // an object type that the user may neither write nor delete

	logins   int
	sessions map[string]bool // the valid cookies
}

type object = map[string]any

type row struct {
	id      int
	kind    string
	fields  object
	foreign bool
}

// schema lists the fields of a WAPI object type: default, returned only on request, searchable, and required.
type schema struct{ base, more, search, required string }

var (
	networkSchema = schema{"comment network network_view", "extattrs options", "network network_view network_container", "network"}
	rangeSchema   = schema{"comment end_addr network network_view start_addr", "name server_association_type", "network network_view", ""}
	usageSchema   = schema{"ip_address network network_view status types", "", "ip_address network network_view status", ""}
	schemas       = map[string]schema{
		"networkview":            {"name", "", "name", "name"},
		"extensibleattributedef": {"comment name type", "flags", "name", "name type"},
		"network":                networkSchema, "ipv6network": networkSchema, "networkcontainer": networkSchema, "ipv6networkcontainer": networkSchema,
		"range": rangeSchema, "ipv6range": rangeSchema, "ipv4address": usageSchema, "ipv6address": usageSchema,
		"fixedaddress":     {"ipv4addr network_view", "comment extattrs mac match_client name network", "ipv4addr mac network network_view", "ipv4addr"},
		"ipv6fixedaddress": {"duid ipv6addr network_view", "comment extattrs name network", "duid ipv6addr network network_view", "duid ipv6addr"},
	}
	route = regexp.MustCompile(`^/wapi/v2\.(?:\d|1[0-3])(?:\.\d)?/([a-z0-9]+)(/.*)?$`)
	mac   = regexp.MustCompile(`^[0-9a-f]{2}(:[0-9a-f]{2}){5}$`)
	duid  = regexp.MustCompile(`^[0-9a-f]{2}(:[0-9a-f]{2}){1,129}$`)
)

const password, zeroMAC = "pass: wörd", "00:00:00:00:00:00"

type response struct {
	status int
	body   any
}

func failure(status int, class, code, text string) response {
	return response{status, object{"Error": class + ": " + text, "code": "Client.Ibap." + code, "text": text}}
}

func proto(text string) response    { return failure(400, "AdmConProtoError", "Proto", text) }
func badData(text string) response  { return failure(400, "AdmConDataError", "Data", text) }
func conflict(text string) response { return failure(400, "AdmConDataError", "Data.Conflict", text) }
func has(list, word string) bool    { return slices.Contains(strings.Fields(list), word) }

func v6(a netip.Addr) string {
	if a.Is6() {
		return "ipv6"
	}
	return ""
}

func emulate(t *testing.T) *emulator {
	t.Helper()
	e := &emulator{t: t, pages: map[string][]object{}, sessions: map[string]bool{}}
	e.plant("extensibleattributedef", object{"name": "Network Name", "type": "STRING", "flags": "C"})
	e.plant("extensibleattributedef", object{"name": "Cost Center", "type": "STRING"})
	e.plant("extensibleattributedef", object{"name": "VLAN", "type": "INTEGER"})
	for _, view := range []string{"default", "red zone"} {
		e.plant("networkview", object{"name": view})
		for _, p := range lt.Plans {
			f := v6(p.Lab.Addr())
			for _, c := range []netip.Prefix{p.Full, p.Container} {
				e.plant(f+"networkcontainer", object{"network_view": view, "network": c.String()})
			}
			e.plant(f+"network", object{"network_view": view, "network": p.Lab.String(), "extattrs": object{"Network Name": object{"value": "lab"}}})
			e.plant(f+"network", object{"network_view": view, "network": p.Rest.String()})
			e.plant(f+"network", object{"network_view": view, "network": p.Bare.String()})
			e.plantAddress("HOST", view, lt.Nth(p.Lab, 1))
			e.plantAddress(f+"fixedaddress", view, lt.Nth(p.Lab, 3))
		}
	}
	return e
}

func (e *emulator) plant(kind string, fields object) {
	e.lastID++
	e.rows = append(e.rows, &row{e.lastID, kind, fields, true})
}

// plantAddress adds a fixed address, or a usage such as HOST or LEASE that only the address list shows.
func (e *emulator) plantAddress(kind, view string, a netip.Addr) {
	field := "ipv4addr"
	if a.Is6() {
		field = "ipv6addr"
	}
	e.plant(kind, object{"network_view": view, field: a.String(), "network": e.around(view, a).text("network")})
}

func (e *emulator) Plant(a netip.Addr) { e.plantAddress("HOST", "default", a) }

func (e *emulator) Open(url string) (server.Backend, error) {
	return infoblox.Open(e.t.Context(), infoblox.Config{URL: url, User: "weft", Password: password, Containers: lt.Containers()})
}

func (e *emulator) Dump() string {
	var lines []string
	for _, r := range e.rows {
		text, _ := json.Marshal(r.fields)
		lines = append(lines, r.kind+" "+string(text))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (r *row) text(field string) string {
	s, _ := r.fields[field].(string)
	return s
}

func (r *row) net() netip.Prefix {
	p, _ := netip.ParsePrefix(r.text("network"))
	return p
}

func (r *row) addr() netip.Addr {
	a, _ := netip.ParseAddr(r.text("ipv4addr") + r.text("ipv6addr"))
	return a
}

func (r *row) ref() string {
	name := cmp.Or(r.text("ipv4addr"), r.text("ipv6addr"), r.text("network"))
	return fmt.Sprintf("%s/ZG5z%d:%s/%s", r.kind, r.id, strings.ReplaceAll(name, ":", "%3A"), url.PathEscape(r.text("network_view")))
}

func (e *emulator) find(kind string, match func(*row) bool) *row {
	if i := slices.IndexFunc(e.rows, func(r *row) bool { return r.kind == kind && match(r) }); i >= 0 {
		return e.rows[i]
	}
	return nil
}

func (e *emulator) named(kind, name string) *row {
	return e.find(kind, func(r *row) bool { return r.text("name") == name })
}

func (e *emulator) around(view string, a netip.Addr) *row {
	return e.find(v6(a)+"network", func(r *row) bool { return r.text("network_view") == view && r.net().Contains(a) })
}

// authenticate counts each request with credentials as a login, even if it also has a cookie.
func (e *emulator) authenticate(w http.ResponseWriter, r *http.Request) bool {
	user, word, given := r.BasicAuth()
	if !given {
		return e.sessions[r.Header.Get("Cookie")]
	}
	if user != "weft" || word != password {
		return false
	}
	e.logins++
	cookie := fmt.Sprintf(`ibapauth="client=API,group=api%%20users,timeout=600,user=weft,a/b+%d"`, e.logins)
	e.sessions[cookie] = true
	w.Header().Set("Set-Cookie", cookie+"; httponly; Path=/; secure")
	return true
}

func (e *emulator) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !e.authenticate(w, r) {
		http.Error(w, "<html><title>401 Authorization Required</title></html>", http.StatusUnauthorized)
		return
	}
	a := e.response(r)
	w.WriteHeader(a.status)
	_ = json.NewEncoder(w).Encode(a.body)
}

func (e *emulator) response(r *http.Request) response {
	m := route.FindStringSubmatch(r.URL.EscapedPath())
	if m == nil {
		return proto("Unknown WAPI version")
	}
	kind, query := m[1], r.URL.Query()
	if kind == "request" && r.Method == http.MethodPost {
		return e.batch(r)
	}
	s, known := schemas[kind]
	if !known {
		return proto("Unknown object type (" + kind + ")")
	}
	returned := strings.Fields(s.base)
	if query.Has("_return_fields") {
		returned = strings.Split(query.Get("_return_fields"), ",")
	}
	for _, field := range returned {
		if !has(s.base+" "+s.more, field) {
			return proto("Unknown argument/field: '" + field + "'")
		}
	}
	if r.Method == http.MethodGet && m[2] == "" {
		return e.search(kind, query, returned)
	}
	x := &row{kind: kind, fields: object{}}
	if m[2] != "" {
		if x = e.find(kind, func(x *row) bool { return x.ref() == kind+m[2] }); x == nil {
			return failure(404, "AdmConDataNotFoundError", "Data.NotFound", "Reference not found")
		}
	}
	if r.Method == http.MethodDelete && kind == e.denied { // the status is that of infobloxopen/terraform-provider-infoblox#241
		return conflict("No permission to delete this object.")
	}
	if r.Method == http.MethodDelete && x.id != 0 { // deleting a network also deletes everything in it
		e.rows = slices.DeleteFunc(e.rows, func(y *row) bool {
			gone := y == x || strings.HasSuffix(kind, "network") && y.net() == x.net() && y.text("network_view") == x.text("network_view")
			if gone && y.foreign && y.kind != "UNMANAGED" { // discovery has made that, and no person
				e.t.Errorf("emulator: another person's %+v was deleted", y)
			}
			return gone
		})
		return response{200, x.ref()}
	}
	var fields object
	switch {
	case (r.Method != http.MethodPost || x.id != 0) && (r.Method != http.MethodPut || x.id == 0):
		return proto("Operation not allowed")
	case r.Header.Get("Content-Type") != "application/json" || json.NewDecoder(r.Body).Decode(&fields) != nil:
		return proto("JSON decoding failed")
	case x.foreign:
		e.t.Errorf("emulator: another person's %+v was changed", x)
	}
	next := &row{id: x.id, kind: kind, fields: maps.Clone(x.fields)}
	if a := e.write(next, fields); a.status != 0 {
		return a
	}
	a := response{status: 200}
	*x = *next
	if x.id == 0 {
		e.lastID++
		x.id, e.rows, a.status = e.lastID, append(e.rows, x), 201
	}
	a.body = x.ref()
	if query.Has("_return_fields") {
		a.body = x.json(returned)
	}
	return a
}

func (r *row) json(returned []string) object {
	o := object{"_ref": r.ref()}
	for _, field := range returned {
		if v, ok := r.fields[field]; ok {
			o[field] = v
		} else if field == "extattrs" {
			o[field] = object{}
		}
	}
	return o
}

func (e *emulator) search(kind string, query url.Values, returned []string) response {
	if query.Has("_page_id") {
		rest, ok := e.pages[query.Get("_page_id")]
		if !ok {
			return proto("Page id is not valid")
		}
		return e.page(rest)
	}
	if query.Get("_paging") != "1" || query.Get("_return_as_object") != "1" || !query.Has("_max_results") {
		return proto("Result set too large, or _paging without _return_as_object and _max_results")
	}
	rows := e.rows
	if schemas[kind] == usageSchema {
		if rows = e.usage(kind, query); rows == nil {
			return badData("A network was not found for this address.")
		}
	}
	rows = slices.DeleteFunc(slices.Clone(rows), func(r *row) bool { return r.kind != kind })
	for key := range query {
		name, attribute := strings.CutPrefix(key, "*")
		switch {
		case has("_paging _return_as_object _max_results _return_fields", key):
			continue
		case attribute && e.named("extensibleattributedef", name) == nil:
			return proto("Unknown extensible attribute: " + name)
		case !attribute && !has(schemas[kind].search, key):
			return proto("Field is not searchable: " + key)
		}
		rows = slices.DeleteFunc(rows, func(r *row) bool {
			if key == "network_container" {
				return e.parent(r) != query.Get(key)
			} else if attribute {
				all, _ := r.fields["extattrs"].(object)
				one, _ := all[name].(object)
				return one["value"] != query.Get(key)
			}
			return r.text(key) != query.Get(key)
		})
	}
	found := []object{}
	for _, r := range rows {
		found = append(found, r.json(returned))
	}
	return e.page(found)
}

func (e *emulator) page(found []object) response {
	if len(found) <= 3 {
		return response{200, object{"result": found}}
	}
	id := "789c:" + strconv.Itoa(len(e.pages))
	e.pages[id] = found[3:]
	return response{200, object{"result": found[:3], "next_page_id": id}}
}

// parent returns the innermost network container that encloses a network or another network container.
func (e *emulator) parent(r *row) string {
	var best netip.Prefix
	for _, c := range e.rows {
		if strings.HasSuffix(c.kind, "container") && c.text("network_view") == r.text("network_view") {
			if p := c.net(); p.Overlaps(r.net()) && p.Bits() < r.net().Bits() && p.Bits() > best.Bits() {
				best = p
			}
		}
	}
	return best.String()
}

// usage returns the addresses of the network that a query names. Unused addresses are listed only for IPv4.
func (e *emulator) usage(kind string, query url.Values) []*row {
	view := query.Get("network_view")
	a, _ := netip.ParseAddr(query.Get("ip_address"))
	if p, err := netip.ParsePrefix(query.Get("network")); err == nil {
		a = p.Addr()
	}
	n := e.around(view, a)
	if n == nil || a.Is6() != (kind == "ipv6address") {
		return nil
	}
	types, rows := map[netip.Addr][]string{}, []*row{}
	if a.Is4() {
		types[a] = nil
		types[n.net().Addr()], types[netipx.PrefixLastIP(n.net())] = []string{"NETWORK"}, []string{"BROADCAST"}
	}
	for _, r := range e.rows {
		if r.text("network_view") == view && n.net().Contains(r.addr()) {
			t := r.kind
			if r.text("match_client") == "RESERVED" {
				t = "RESERVATION"
			} else if strings.HasSuffix(t, "fixedaddress") {
				t = "FA"
			}
			types[r.addr()] = append(types[r.addr()], t)
		}
	}
	for _, r := range e.ranges(n) {
		for a := r.addresses().From(); r.addresses().Contains(a); a = a.Next() {
			types[a] = append(types[a], r.rangeType())
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(types), netip.Addr.Compare) {
		status := map[bool]string{true: "USED", false: "UNUSED"}[types[a] != nil]
		rows = append(rows, &row{kind: kind, fields: object{
			"ip_address": a.String(), "network": n.text("network"), "network_view": view, "status": status, "types": types[a],
		}})
	}
	return rows
}

func validText(v any) bool {
	s, ok := v.(string)
	return ok && len([]rune(s)) <= 256 && s == strings.TrimSpace(s)
}

func (e *emulator) write(r *row, fields object) response {
	s := schemas[r.kind]
	for key, value := range fields {
		if strings.TrimRight(key, "+-") == "extattrs" && has(s.more, "extattrs") {
			if a := e.writeAttributes(r, key, value); a.status != 0 {
				return a
			}
		} else if !has(s.base+" "+s.more, key) {
			return proto("Unknown argument/field: '" + key + "'")
		} else {
			r.fields[key] = value
			if !validText(value) {
				return proto("Invalid value for " + key)
			}
		}
	}
	for field := range strings.FieldsSeq(s.required) {
		if r.text(field) == "" {
			return proto("field for create missing: " + field)
		}
	}
	switch {
	case r.kind == e.denied:
		return badData("Write permission is required.")
	case r.kind == "extensibleattributedef" && e.named(r.kind, r.text("name")) != nil:
		return conflict("The definition already exists.")
	case r.kind == "extensibleattributedef":
		return response{}
	case e.named("networkview", r.text("network_view")) == nil:
		return badData("View not found")
	case strings.HasSuffix(r.kind, "fixedaddress"):
		return e.placeAddress(r)
	case strings.HasSuffix(r.kind, "network"):
		return e.placeNetwork(r)
	}
	return badData("Write permission is required.")
}

func (e *emulator) writeAttributes(r *row, key string, value any) response {
	all := object{}
	if old, ok := r.fields["extattrs"].(object); ok && key != "extattrs" {
		all = maps.Clone(old)
	}
	given, _ := value.(object)
	for name, v := range given {
		d := e.named("extensibleattributedef", name)
		one, ok := v.(object)
		if d == nil || !ok {
			return proto("Unknown extensible attribute: " + name)
		}
		if key == "extattrs-" && len(one) == 0 {
			delete(all, name)
			continue
		}
		values, several := one["value"].([]any)
		if !several {
			values = []any{one["value"]}
		}
		if len(values) == 0 || several && !strings.Contains(d.text("flags"), "V") || slices.ContainsFunc(values, func(v any) bool {
			_, number := v.(float64)
			return number != (d.text("type") == "INTEGER") || !number && (v == "" || !validText(v))
		}) {
			return proto("Bad value for extensible attribute " + name)
		}
		all[name] = (object{"value": values})
		if len(values) == 1 {
			all[name] = object{"value": values[0]}
		}
	}
	r.fields["extattrs"] = all
	return response{}
}

func (e *emulator) placeNetwork(r *row) response {
	view := r.text("network_view")
	if call, ok := strings.CutPrefix(r.text("network"), "func:nextavailablenetwork:"); ok {
		args := strings.Split(call, ",")
		c := e.find(r.kind+"container", func(c *row) bool {
			return len(args) == 3 && c.text("network") == args[0] && c.text("network_view") == args[1] && args[1] == view
		})
		if c == nil {
			return proto(call + " does not match any unique network containers")
		}
		var b netipx.IPSetBuilder
		b.AddPrefix(c.net())
		for _, x := range e.rows {
			if x.text("network_view") == view && x.net().Bits() > c.net().Bits() {
				b.RemovePrefix(x.net())
			}
		}
		bits, _ := strconv.Atoi(args[2])
		set, _ := b.IPSet()
		free := set.Prefixes()
		i := slices.IndexFunc(free, func(p netip.Prefix) bool { return p.Bits() <= bits })
		if i < 0 {
			return badData("Can not find requested number of networks")
		}
		r.fields["network"] = netip.PrefixFrom(free[i].Addr(), bits).String()
	}
	if p := r.net(); !p.IsValid() || p != p.Masked() || v6(p.Addr())+"network" != r.kind {
		return proto("Invalid value for network")
	}
	if e.find(r.kind, func(x *row) bool { return x.id != r.id && x.net() == r.net() && x.text("network_view") == view }) != nil {
		return conflict("The network " + r.text("network") + " already exists.  Select another network.")
	}
	return response{}
}

func (e *emulator) placeAddress(r *row) response {
	view, field, client := r.text("network_view"), "ipv4addr", "mac"
	if r.kind == "ipv6fixedaddress" {
		field, client = "ipv6addr", "duid"
	}
	if call, ok := strings.CutPrefix(r.text(field), "func:nextavailableip:"); ok {
		text, in, _ := strings.Cut(call, ",")
		supply := e.supply(in, text)
		if supply == nil || in != view {
			return proto(call + " does not match any unique networks/ranges")
		}
		a, ok := e.firstUnused(view, supply)
		if !ok {
			return badData("Cannot find 1 available IP address(es) in this network.")
		}
		r.fields[field] = a.String()
	}
	n := e.around(view, r.addr())
	if n == nil || v6(r.addr())+"fixedaddress" != r.kind {
		return badData("Cannot find a network for this address.")
	}
	r.fields["network"] = n.text("network")
	id, reserved := r.text(client), r.text("match_client") == "RESERVED"
	switch {
	case client == "duid" && !duid.MatchString(id), client == "mac" && (!mac.MatchString(id) || reserved != (id == zeroMAC)):
		return proto("Invalid value for " + client)
	case e.find(r.kind, func(x *row) bool {
		return x.id != r.id && x.text("network_view") == view && x.net() == r.net() && (x.addr() == r.addr() || !reserved && x.text(client) == id)
	}) != nil:
		return conflict(id + " is used in two fixed addresses, or the address exists.")
	}
	return response{}
}
