package planfile

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/ipamapi"
)

// Read returns the plan in a file.
func Read(path string) (*Plan, error) {
	text, err := input.ReadText(path, input.MaxDataSize)
	if err != nil {
		return nil, err
	}
	plan, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("plan %s: %w", path, err)
	}
	return plan, nil
}

func parse(text []byte) (*Plan, error) {
	text, err := strictJSON(text)
	if err != nil {
		return nil, err
	}
	var saved savedPlan
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&saved); err != nil {
		return nil, plainError(err, text)
	}
	plan := &Plan{Exclude: saved.Exclude}
	if plan.excluded, err = parseExcluded(saved.Exclude); err != nil {
		return nil, err
	}
	for _, entry := range saved.Ranges {
		subnets, err := parseSubnets(entry)
		if err != nil {
			return nil, err
		}
		plan.Ranges = append(plan.Ranges, subnets...)
	}
	for i, entry := range saved.Networks {
		if entry == nil || !entry.Subnet.IsValid() {
			return nil, fmt.Errorf(`network %d has no subnet; write it as "subnet": "10.20.0.0/24"`, i+1)
		}
		n, err := entry.network()
		if err == nil {
			err = cmp.Or(n.check(plan), n.applyExcluded(plan))
		}
		if err != nil {
			return nil, fmt.Errorf("subnet %s: %w", entry.Subnet, err)
		}
		plan.Networks = append(plan.Networks, n)
	}
	return plan, nil
}

// badValue matches the errors of package netip, which have no exported type.
var badValue = regexp.MustCompile(`Parse(Addr|Prefix)\((".*?")\): `)

// plainError rewrites an error of the JSON decoder so that it mentions no Go types.
func plainError(err error, text []byte) error {
	if bad, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		want := "an object in { }"
		switch kind := bad.Type.Kind(); {
		case kind == reflect.String || reflect.PointerTo(bad.Type).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
			want = "text in quotes"
		case kind == reflect.Int:
			want = "a whole number"
		case kind == reflect.Bool:
			want = "true or false"
		case kind == reflect.Slice:
			want = "a list in [ ]"
		case strings.HasSuffix(bad.Field, "addresses"):
			want = `an object like {"10.1.0.5": {"name": "printer"}}`
		}
		return fmt.Errorf("line %d: %s: want %s", lineAt(text, bad.Offset), cmp.Or(bad.Field, "the plan"), want)
	}
	switch m := badValue.FindStringSubmatch(err.Error()); {
	case m == nil:
		return errors.New(strings.TrimPrefix(err.Error(), "json: "))
	case m[1] == "Addr":
		return fmt.Errorf("%s is not an address; write it like 10.20.0.5", m[2])
	default:
		return fmt.Errorf("%s is not a subnet; write it like 10.20.0.0/24", m[2])
	}
}

// check returns an error if hosts could not use a network, or if it conflicts with an earlier network of the plan.
func (n *Network) check(earlier *Plan) error {
	leastMTU := 576
	if n.Subnet.Addr().Is6() {
		leastMTU = 1280
	}
	switch other := earlier.find(func(o *Network) bool { return o.Subnet.Overlaps(n.Subnet) }); {
	case n.Subnet != n.Subnet.Masked():
		return fmt.Errorf("it has host bits; write %s", n.Subnet.Masked())
	case other != nil:
		return fmt.Errorf("it overlaps %s; remove one", other.Subnet)
	case earlier.byName(n.Name, n.Subnet.Addr().Is6()) != nil:
		return fmt.Errorf("another subnet of this family is named %s; rename one", n.Name)
	case n.Gateway.IsValid() && !n.Subnet.Contains(n.Gateway):
		return fmt.Errorf("gateway %s is outside it; correct one", n.Gateway)
	case n.Subnet.Bits() < n.Gateway.BitLen()-1 && (n.Gateway == n.Subnet.Addr() || n.Gateway.Is4() && n.Gateway == netipx.PrefixLastIP(n.Subnet)):
		return fmt.Errorf("gateway %s is the subnet's own or broadcast address; write the router's, such as %s", n.Gateway, n.Subnet.Addr().Next())
	case n.MTU != 0 && (n.MTU < leastMTU || n.MTU > 65535):
		return fmt.Errorf("mtu %d: want %d to 65535, or leave it out", n.MTU, leastMTU)
	case slices.ContainsFunc(n.Routes, func(r ipamapi.Route) bool { return !r.Destination.IsValid() || !n.Subnet.Contains(r.NextHop) }):
		return errors.New(`each route needs a "destination", and a "nextHop" in the subnet`)
	}
	for a := range n.Addresses {
		if !n.Subnet.Contains(a) {
			return fmt.Errorf("address %s is outside it; correct or remove the address", a)
		}
	}
	return nil
}
