// Package infoblox keeps weft's networks and addresses in an Infoblox grid, as networks and fixed addresses. A space is
// a network view, and the ownership marks are extensible attributes.
package infoblox

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	"github.com/weftnet/weft/contrib/weft-ipam/rest"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

// Config says where the grid master is, how to log in, and which network view and network containers to use.
type Config struct {
	URL, CAFile, User, Password string
	// OldCiphers admits a server that has only RSA key exchange.
	OldCiphers bool
	View       string // the network view for networks without server.view
	Containers []netip.Prefix
	// ReloadPassword may be nil. It is called after the grid has rejected a login.
	ReloadPassword func() (string, error)
}

func (c Config) credentials(password string) rest.Credentials {
	basic := base64.StdEncoding.EncodeToString([]byte(c.User + ":" + password))
	return rest.Credentials{Authorization: "Basic " + basic, Secrets: []string{basic, password}}
}

type system struct {
	api  *rest.Client
	view string
	// definitions caches the *object that defines the attribute of each option server.ea.NAME, because a network's
	// addresses are created under its lock. It is cleared when the grid refuses an address.
	definitions sync.Map
}

// object has the fields that this package reads from any WAPI object type.
type object struct {
	Ref                       string `json:"_ref"`
	Name, Type, Flags, Status string
	View                      string `json:"network_view"`
	Network                   netip.Prefix
	IPv4Addr, IPv6Addr        netip.Addr
	IP                        netip.Addr `json:"ip_address"`
	Start                     netip.Addr `json:"start_addr"`
	End                       netip.Addr `json:"end_addr"`
	Types                     []string
	Extattrs                  attributes
	Options                   []struct {
		Name, Value string
		Use         bool `json:"use_option"`
	}
}

// family has the names of WAPI's types for IPv4 or IPv6.
type family struct{ network, container, dhcpRange, fixed, usage, addressField string }

var (
	ipv4 = family{"network", "networkcontainer", "range", "fixedaddress", "ipv4address", "ipv4addr"}
	ipv6 = family{"ipv6network", "ipv6networkcontainer", "ipv6range", "ipv6fixedaddress", "ipv6address", "ipv6addr"}
)

func familyOf(p netip.Prefix) family {
	if p.Addr().Is6() {
		return ipv6
	}
	return ipv4
}

var versioned = regexp.MustCompile(`/wapi/v[0-9.]+$`)

// Open checks the credentials and the configuration, and defines the attributes that are missing.
func Open(ctx context.Context, c Config) (server.Backend, error) {
	base := strings.TrimRight(c.URL, "/")
	if !versioned.MatchString(base) {
		base += "/wapi/v2.5"
	}
	first := c.credentials(c.Password)
	config := rest.Config{Name: "Infoblox", URL: base, CAFile: c.CAFile, OldCiphers: c.OldCiphers, Authorization: first.Authorization, Secrets: first.Secrets, SessionCookie: "ibapauth"}
	if c.ReloadPassword != nil {
		config.Reload = func() (rest.Credentials, error) {
			password, err := c.ReloadPassword()
			return c.credentials(password), err
		}
	}
	api, err := rest.New(config)
	if err != nil {
		return nil, err
	}
	s := &system{api: api, view: cmp.Or(c.View, "default")}
	_, err = s.Space(ctx, nil)
	if status := rest.Status(err); status == http.StatusUnauthorized || status == http.StatusForbidden {
		return nil, fmt.Errorf("%w; check INFOBLOX_USERNAME and INFOBLOX_PASSWORD, and that the user's group may use the API", err)
	} else if status != 0 {
		return nil, fmt.Errorf("%w; check that the grid master serves %s", err, base)
	} else if err != nil {
		return nil, err
	}
	for _, p := range c.Containers {
		if found, err := s.search(ctx, familyOf(p).container, "network", url.Values{"network": {p.String()}}); err != nil {
			return nil, err
		} else if len(found) == 0 {
			return nil, fmt.Errorf("--container %s: Infoblox shows no such network container; create it, and let %s write to it", p, c.User)
		}
	}
	return ledger.New(s, c.Containers), s.define(ctx)
}

// search runs a WAPI query and returns the objects of all result pages.
func (s *system) search(ctx context.Context, kind, fields string, query url.Values) (all []object, err error) {
	query.Set("_return_fields", fields)
	query.Set("_paging", "1")
	query.Set("_return_as_object", "1")
	query.Set("_max_results", strconv.Itoa(rest.PageSize))
	for range rest.MaxPages {
		var page struct {
			Next   string `json:"next_page_id"`
			Result []object
		}
		if err := s.api.Do(ctx, http.MethodGet, kind, query, nil, &page); err != nil {
			return nil, err
		} else if page.Result == nil {
			return nil, fmt.Errorf("the answer of Infoblox for %s has no result; check the URL", kind)
		}
		all = append(all, page.Result...)
		if page.Next == "" {
			return all, nil
		}
		query = url.Values{"_page_id": {page.Next}}
	}
	return nil, fmt.Errorf("Infoblox has more than %d pages of %s", rest.MaxPages, kind) //nolint:staticcheck // a name
}

// inNetwork returns the query for the objects in a network.
func inNetwork(n ledger.Network) url.Values {
	return url.Values{"network_view": {n.Space}, "network": {n.Subnet.String()}}
}

func (s *system) Space(ctx context.Context, options map[string]string) (string, error) {
	known := func(key string) bool {
		return key == "view" || key == rangeOption || key == ledger.GatewayOption || strings.HasPrefix(key, attributeOption)
	}
	if err := ledger.Unknown(options, known, "Infoblox has server.view, server.range, server.gateway and server.ea.NAME"); err != nil {
		return "", err
	}
	if value, given := options[rangeOption]; given && value == "" {
		return "", server.Refuse("server.range is empty; write a range's name or its addresses as FIRST-LAST, or leave it out")
	}
	for key := range options { // a new network is checked against the current definitions
		s.definitions.Delete(key)
	}
	if _, err := s.attributes(ctx, options); err != nil {
		return "", err
	}
	view := cmp.Or(options["view"], s.view)
	if strings.Contains(view, ",") { // commas separate the arguments of WAPI's functions
		return "", server.Refuse("network view %q has a comma in its name; use another", view)
	}
	found, err := s.search(ctx, "networkview", "name", url.Values{"name": {view}})
	if err != nil {
		return "", err
	} else if len(found) == 0 {
		return "", server.Refuse("Infoblox shows no network view %q; name one that weft-ipam's user may read", view)
	}
	return found[0].Name, nil
}

// Delete returns no refusal for the status 400, because WAPI reports a missing permission that way. A host must repeat
// its release until the permission is there.
func (s *system) Delete(ctx context.Context, ref string) error {
	err := s.api.Do(ctx, http.MethodDelete, ref, nil, nil, nil)
	if rest.Status(err) == http.StatusBadRequest {
		reason := strings.TrimSuffix(err.Error(), ".")
		return fmt.Errorf("delete %s: %s; let weft-ipam's user delete it, or delete it in Grid Manager", nameOf(ref), reason)
	}
	return err
}

// nameOf returns the address or the subnet in a reference, which has the form TYPE/ID:NAME/VIEW.
func nameOf(ref string) string {
	_, name, _ := strings.Cut(path.Dir(ref), ":")
	name, _ = url.PathUnescape(name) // without a name, the whole reference will do
	return cmp.Or(name, ref)
}
