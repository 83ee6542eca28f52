package infoblox

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

const (
	eaName  = "Network Name" // the attribute name that Infoblox's own Docker driver uses
	eaRole  = "Weft Role"    // this attribute's value is network, gateway or address
	eaHost  = "Weft Host"
	eaKey   = "Weft Key"
	eaUsers = "Weft Users" // this attribute can have several values

	attributeOption = "ea."
)

var ownAttributes = []string{eaName, eaRole, eaHost, eaKey, eaUsers}

type attributes map[string]attribute

type attribute struct {
	Value any `json:"value"`
}

func (a attributes) text(name string) string {
	s, _ := a[name].Value.(string)
	return s
}

// list returns an attribute's values. WAPI writes a single value without a list.
func (a attributes) list(name string) (all []string) {
	values, ok := a[name].Value.([]any)
	if !ok {
		values = []any{a[name].Value}
	}
	for _, v := range values {
		if s, ok := v.(string); ok {
			all = append(all, s)
		}
	}
	return all
}

func (s *system) definition(ctx context.Context, name string) (*object, error) {
	found, err := s.search(ctx, "extensibleattributedef", "name,type,flags", url.Values{"name": {name}})
	if len(found) == 0 {
		return nil, err
	}
	return &found[0], nil
}

// define creates the definitions of our attributes, which only a superuser may do.
func (s *system) define(ctx context.Context) error {
	for _, name := range ownAttributes {
		d, err := s.definition(ctx, name)
		switch {
		case err != nil:
			return err
		case d == nil:
			fields := map[string]string{"name": name, "type": "STRING", "comment": "Docker networks with weft"}
			if name == eaUsers {
				fields["flags"] = "V"
			}
			if err := s.api.Do(ctx, http.MethodPost, "extensibleattributedef", nil, fields, nil); err != nil {
				return fmt.Errorf("define %q: %w; have a superuser define the extensible attributes %s as strings, the last with multiple values",
					name, err, strings.Join(ownAttributes, ", "))
			}
		case d.Type != "STRING" || name == eaUsers && !strings.Contains(d.Flags, "V"):
			return fmt.Errorf("extensible attribute %q has the wrong type; define it as a string, and allow multiple values for %q", name, eaUsers)
		case name != eaName && strings.Contains(d.Flags, "I"):
			return fmt.Errorf("extensible attribute %q is inherited, so other people's records would get weft's mark; turn its inheritance off", name)
		}
	}
	return nil
}

// attributes returns the extensible attributes that the options server.ea.NAME request. An option's key cannot contain
// a space, so an underscore may also stand for a space.
func (s *system) attributes(ctx context.Context, options map[string]string) (attributes, error) {
	all := attributes{}
	for _, key := range slices.Sorted(maps.Keys(options)) {
		name, ok := strings.CutPrefix(key, attributeOption)
		if !ok {
			continue
		}
		spaced := strings.ReplaceAll(name, "_", " ")
		if slices.Contains(ownAttributes, spaced) || name == "" || options[key] == "" {
			return nil, server.Refuse("server.%s: want server.ea.NAME=VALUE, with an attribute that weft-ipam does not set itself", key)
		}
		d, err := s.optionDefinition(ctx, key, name, spaced)
		switch {
		case err != nil:
			return nil, err
		case d == nil:
			return nil, server.Refuse("server.%s: Infoblox has no extensible attribute %q; define it there first", key, spaced)
		case d.Type == "INTEGER":
			number, err := strconv.Atoi(options[key])
			if err != nil {
				return nil, server.Refuse("server.%s=%s: want an integer", key, options[key])
			}
			all[d.Name] = attribute{number}
		default:
			all[d.Name] = attribute{options[key]}
		}
	}
	return all, nil
}

// optionDefinition returns the definition of the attribute that an option names in one of two spellings, or nil.
func (s *system) optionDefinition(ctx context.Context, key, name, spaced string) (*object, error) {
	if d, ok := s.definitions.Load(key); ok {
		return d.(*object), nil
	}
	d, err := s.definition(ctx, name)
	if d == nil && err == nil && spaced != name {
		d, err = s.definition(ctx, spaced)
	}
	if d != nil {
		s.definitions.Store(key, d)
	}
	return d, err
}
