package neutron

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

const maxPages = 1000

// resource has the fields that networks, subnets, subnet pools, ports and security groups share.
type resource struct {
	ID, Name, Description string
	Project               string `json:"project_id"`
	Shared                bool
}

func (r resource) common() resource { return r }

type record interface{ common() resource }

type network struct {
	resource
	MTU int
}

type subnet struct {
	resource
	Network string       `json:"network_id"`
	CIDR    netip.Prefix `json:"cidr"`
	Gateway netip.Addr   `json:"gateway_ip"`
	Mode    string       `json:"ipv6_address_mode"`
	Routes  []struct {
		Destination netip.Prefix
		NextHop     netip.Addr
	} `json:"host_routes"`
}

type port struct {
	resource
	Network  string    `json:"network_id"`
	Owner    string    `json:"device_owner"`
	Device   string    `json:"device_id"`
	MAC      string    `json:"mac_address"`
	Host     string    `json:"binding:host_id"`
	VIFType  string    `json:"binding:vif_type"`
	Secured  *bool     `json:"port_security_enabled"` // Secured is nil in a cloud where port security cannot be turned off
	Groups   []string  `json:"security_groups"`
	FixedIPs []fixedIP `json:"fixed_ips"` // Neutron adds a fixed IP for each subnet with SLAAC
}

type fixedIP struct {
	Subnet  string     `json:"subnet_id"`
	Address netip.Addr `json:"ip_address"`
}

// address returns the port's address in a subnet, if it has one.
func (p port) address(subnet string) netip.Addr {
	for _, ip := range p.FixedIPs {
		if ip.Subnet == subnet {
			return ip.Address
		}
	}
	return netip.Addr{}
}

// fields holds the JSON fields of a request body.
type fields map[string]any

// list returns the records of a kind, such as "port", that match a filter. It requests further pages by their marker,
// and so follows no link.
func list[T record](ctx context.Context, c *Cloud, kind string, filter url.Values) (all []T, err error) {
	name := strings.ReplaceAll(kind, "-", "_") + "s"
	for range maxPages {
		var body map[string]json.RawMessage
		if _, err := c.api.Get(ctx, c.api.ServiceURL(kind+"s")+"?"+filter.Encode(), &body, nil); err != nil {
			return nil, explain("Neutron", err)
		}
		var page []T
		if err := json.Unmarshal(body[name], &page); err != nil {
			return nil, fmt.Errorf("read Neutron's %ss: %w", kind, err)
		}
		all = append(all, page...)
		var links []struct{ Rel string }
		_ = json.Unmarshal(body[name+"_links"], &links) // the last page may have no links
		if len(page) == 0 || !slices.Contains(links, struct{ Rel string }{"next"}) {
			return all, nil
		}
		filter.Set("marker", page[len(page)-1].common().ID)
	}
	return nil, fmt.Errorf("read Neutron's %ss: more than %d pages", kind, maxPages)
}

// usable is like list, but omits the private records of other projects, which an administrator can see.
func usable[T record](ctx context.Context, c *Cloud, kind string, filter url.Values) ([]T, error) {
	all, err := list[T](ctx, c, kind, filter)
	return slices.DeleteFunc(all, func(r T) bool { return r.common().Project != c.project && !r.common().Shared }), err
}

// named returns the usable record with a name or an ID. If there is none, the returned record's ID is empty.
func named[T record](ctx context.Context, c *Cloud, kind, name string) (r T, err error) {
	by := "name"
	if uuid.MatchString(name) {
		by = "id"
	}
	all, err := usable[T](ctx, c, kind, url.Values{by: {name}})
	if len(all) > 1 {
		return r, server.Refuse("Neutron has %d %ss named %q; give the ID of one", len(all), kind, name)
	}
	if len(all) == 1 {
		r = all[0]
	}
	return r, err
}

func create[T record](ctx context.Context, c *Cloud, kind string, f fields) (T, error) {
	f["project_id"] = c.project
	var body map[string]T
	_, err := c.api.Post(ctx, c.api.ServiceURL(kind+"s"), fields{kind: f}, &body, nil)
	if err == nil && body[kind].common().ID == "" {
		err = fmt.Errorf("Neutron's answer has no %s", kind) //nolint:staticcheck // a name
	}
	return body[kind], explain("Neutron", err)
}

func (c *Cloud) update(ctx context.Context, p port, f fields) error {
	_, err := c.updated(ctx, p, f)
	return err
}

// updated changes a port, and returns its new state.
func (c *Cloud) updated(ctx context.Context, p port, f fields) (port, error) {
	var body struct{ Port port }
	_, err := c.api.Put(ctx, c.api.ServiceURL("ports", url.PathEscape(p.ID)), fields{"port": f}, &body, &gophercloud.RequestOpts{OkCodes: []int{http.StatusOK}})
	return body.Port, explain("Neutron", err)
}

// remove deletes a record that may be gone already. spared lists further HTTP statuses that count as success.
func (c *Cloud) remove(ctx context.Context, kind, id string, spared ...int) error {
	ok := append(spared, http.StatusNoContent, http.StatusNotFound)
	_, err := c.api.Delete(ctx, c.api.ServiceURL(kind+"s", url.PathEscape(id)), &gophercloud.RequestOpts{OkCodes: ok})
	return explain("Neutron", err)
}

// explain reduces an error to the service's own message. It returns a [server.Refusal] if the service rejected the
// request.
func explain(service string, err error) error {
	var answer gophercloud.ErrUnexpectedResponseCode
	if !errors.As(err, &answer) {
		return err
	}
	var body struct{ NeutronError, Error struct{ Message string } }
	_ = json.Unmarshal(answer.Body, &body) // a proxy's error page is not JSON; its status is enough
	words := strings.Join(strings.Fields(cmp.Or(body.NeutronError.Message, body.Error.Message)), " ")
	refusals := []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusConflict}
	if words != "" && slices.Contains(refusals, answer.Actual) {
		return server.Refuse("%s: %.300s", service, words)
	}
	return fmt.Errorf("%s: status %d: %.300s", service, answer.Actual, cmp.Or(words, http.StatusText(answer.Actual)))
}
