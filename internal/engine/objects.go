package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Kind is a kind of object that the engine has.
type Kind struct {
	list, inspect string // paths in the API
}

// These are the kinds of objects. Containers include the stopped ones.
var (
	Containers = Kind{list: "/containers/json", inspect: "/containers/%s/json"}
	Networks   = Kind{list: "/networks", inspect: "/networks/%s"}
)

// Filter has the values of docker ps --filter, by key. All objects pass an empty one.
type Filter map[string][]string

// NotUp is the filter for the containers that are stopped, or about to be restarted or removed.
var NotUp = Filter{"status": {"created", "restarting", "removing", "exited", "dead"}}

// Named returns the filter for the containers that have one of the names.
func Named(names []string) Filter {
	filter := Filter{}
	for _, name := range names {
		filter["name"] = append(filter["name"], "^/"+regexp.QuoteMeta(name)+"$")
	}
	return filter
}

// query returns the query of a URL that lists what passes the filter. all adds the stopped containers.
func (f Filter) query(all bool) string {
	stopped := "all=0"
	if all {
		stopped = "all=1"
	}
	if len(f) == 0 {
		return "?" + stopped
	}
	return filterQuery(f) + "&" + stopped
}

// IDs returns the IDs of all objects of a kind that pass a filter.
func (c Client) IDs(ctx context.Context, kind Kind, filter Filter) (ids []string, err error) {
	e := c.openSlow(newestAPI)
	defer e.client.CloseIdleConnections()
	list, err := getList[struct{ ID string }](ctx, e, kind.list+filter.query(true))
	for _, object := range list {
		ids = append(ids, object.ID)
	}
	return ids, adviseStart(err)
}

// Inspect decodes objects into a slice whose elements have fields of docker inspect, and returns the names or IDs that
// the engine does not know. A container has its --mac-address, as long as the engine has an API version that tells it.
func (c Client) Inspect(ctx context.Context, kind Kind, names []string, into any) (missing []string, err error) {
	e := c.openSlow(lastAPIWithFixedMAC)
	defer e.client.CloseIdleConnections()
	var found []json.RawMessage
	for _, name := range names {
		object, err := e.inspect(ctx, kind, name)
		switch {
		case errors.Is(err, ErrNotFound):
			missing = append(missing, name)
		case err != nil:
			return nil, adviseStart(err)
		default:
			found = append(found, object)
		}
	}
	return missing, decodeAll(found, into)
}

func decodeAll(objects []json.RawMessage, into any) error {
	list, err := json.Marshal(objects)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(list, into); err != nil {
		return fmt.Errorf("read the engine's response: %w", err)
	}
	return nil
}

// ListNetworks is like Inspect, for all networks and without their containers. It inspects only those of a swarm, since
// a manager lists the swarm's definition of them instead of this node's network.
//
// Upstream: Docker 29.6.0: daemon/server/router/network/network_routes.go, getNetworksList, getNetwork.
func (c Client) ListNetworks(ctx context.Context, into any) error {
	e := c.openSlow(lastAPIWithFixedMAC)
	defer e.client.CloseIdleConnections()
	listed, err := getList[json.RawMessage](ctx, e, Networks.list)
	if err != nil {
		return adviseStart(err)
	}
	var found []json.RawMessage
	for _, object := range listed {
		var n struct{ ID, Scope string }
		err := json.Unmarshal(object, &n)
		if n.Scope == "swarm" {
			object, err = e.inspect(ctx, Networks, n.ID)
		}
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		found = append(found, object)
	}
	return decodeAll(found, into)
}

// Containers inspects all containers, and returns them sorted by name.
func (c Client) Containers(ctx context.Context) (list []Container, err error) {
	ids, err := c.IDs(ctx, Containers, nil)
	if err != nil {
		return nil, err
	}
	_, err = c.Inspect(ctx, Containers, ids, &list)
	slices.SortFunc(list, compareNames)
	return list, err
}

func (e *Engine) inspect(ctx context.Context, kind Kind, name string) (object json.RawMessage, err error) {
	name = strings.Trim(name, "/")          // Docker prints a container's name with a slash.
	if name == "." || !fs.ValidPath(name) { // The engine would redirect to another resource.
		return nil, ErrNotFound
	}
	err = e.get(ctx, fmt.Sprintf(kind.inspect, url.PathEscape(name)), &object)
	return object, err
}
