package engine

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
)

// listedContainer is an item of the engine's list of containers.
type listedContainer struct {
	containerSummary
	Labels map[string]string
	Mounts []Mount
}

// ListContainers returns all containers in one query, sorted by name. They have only ID, Name, Service, Project, Mounts,
// State.Status, State.Running, Config.Image, Config.Labels, HostConfig.NetworkMode, HostConfig.Links, and Endpoints
// without aliases, links and driver options.
func (c Client) ListContainers(ctx context.Context) ([]Container, error) {
	l, err := c.List(ctx, nil)
	return l.Containers, err
}

// Listing is the result of a query for containers.
type Listing struct {
	Containers []Container
	newest     string // the ID of the container that was created last
}

// List is like [Client.ListContainers], for the containers that pass a filter. Their HostConfig.Links lack the targets
// that do not pass it.
//
// A filter saves most of the time, because the engine looks up the image of each container that it lists.
//
// Upstream: Docker 29.6.0: daemon/list.go, refreshImage.
func (c Client) List(ctx context.Context, filter Filter) (l Listing, err error) {
	e := c.openSlow(newestAPI)
	defer e.client.CloseIdleConnections()
	items, err := getList[listedContainer](ctx, e, Containers.list+filter.query(true))
	if err != nil {
		return l, adviseStart(err)
	}
	if len(items) > 0 {
		l.newest = items[0].ID
	}
	links := legacyLinks(items)
	for _, item := range items {
		name := ownName(item.Names)
		running := slices.Contains([]string{"running", "paused", "restarting"}, item.State)
		l.Containers = append(l.Containers, Container{
			ID:         item.ID,
			Name:       name,
			State:      ContainerState{Status: item.State, Running: running},
			Config:     ContainerConfig{Image: item.Image, Labels: item.Labels},
			HostConfig: HostConfig{NetworkMode: item.HostConfig.NetworkMode, Links: links["/"+name]},
			Mounts:     item.Mounts,
			Endpoints:  item.NetworkSettings.endpoints(),
			Service:    item.Labels[composeServiceLabel],
			Project:    ComposeProjectOf(item.Labels),
		})
	}
	slices.SortFunc(l.Containers, compareNames)
	return l, nil
}

func compareNames(a, b Container) int { return strings.Compare(a.Name, b.Name) }

// ListAgain returns the containers of an earlier listing of all, and those that were created since. Only these and the
// ones that pass one of the filters are up to date. The others may have changed, or have been removed.
func (c Client) ListAgain(ctx context.Context, earlier Listing, filters ...Filter) ([]Container, error) {
	if earlier.newest == "" {
		return c.ListContainers(ctx)
	}
	byID := map[string]Container{}
	for _, container := range earlier.Containers {
		byID[container.ID] = container
	}
	created := Filter{"since": {earlier.newest}}
	for _, filter := range append([]Filter{created}, filters...) {
		l, err := c.List(ctx, filter)
		if errors.Is(err, ErrSlow) {
			return nil, err
		}
		if err != nil { // The engine refuses the filter "since" once its container is removed.
			return c.ListContainers(ctx)
		}
		for _, container := range l.Containers {
			byID[container.ID] = container
		}
	}
	return slices.SortedFunc(maps.Values(byID), compareNames), nil
}

// ListStates is like [Client.ListAgain], but is also up to date in which containers exist, and which are up. No filter
// shows that a container was removed or started, so it lists all again if their number or the stopped ones suggest that.
func (c Client) ListStates(ctx context.Context, earlier Listing, filters ...Filter) ([]Container, error) {
	info, err := c.Info(ctx) // It comes first, so that a new container cannot make up for a removed one.
	if err != nil {
		return nil, err
	}
	wereDown := map[string]bool{}
	for _, container := range earlier.Containers {
		if slices.Contains(NotUp["status"], container.State.Status) {
			wereDown[container.ID] = true
		}
	}
	wereUp := earlier
	wereUp.Containers = slices.DeleteFunc(slices.Clone(earlier.Containers), func(c Container) bool { return wereDown[c.ID] })
	list, err := c.ListAgain(ctx, wereUp, append(filters, NotUp)...)
	if err != nil {
		return nil, err
	}
	for _, container := range list {
		delete(wereDown, container.ID)
	}
	if len(wereDown) > 0 || len(list) != info.Containers {
		return c.ListContainers(ctx)
	}
	return list, nil
}

// legacyLinks returns the values of --link on the default bridge, by the name of the container that has them. The list
// shows each as a further name of its target, /OWNER/ALIAS.
func legacyLinks(items []listedContainer) map[string][]string {
	links := map[string][]string{}
	for _, item := range items {
		target := "/" + ownName(item.Names)
		for _, name := range item.Names {
			if name != target {
				owner := path.Dir(name)
				links[owner] = append(links[owner], target+":"+name)
			}
		}
	}
	return links
}

// InspectListed returns a list of containers with all details of those that are wanted. It leaves out one of these that
// has been removed meanwhile.
func (c Client) InspectListed(ctx context.Context, listed []Container, wanted func(Container) bool) (list []Container, err error) {
	var ids []string
	var rest []Container
	for _, container := range listed {
		if wanted(container) {
			ids = append(ids, container.ID)
		} else {
			rest = append(rest, container)
		}
	}
	if _, err := c.Inspect(ctx, Containers, ids, &list); err != nil {
		return nil, err
	}
	list = append(list, rest...)
	slices.SortFunc(list, compareNames)
	return list, nil
}

// ListAndInspect is [Client.List] followed by [Client.InspectListed].
func (c Client) ListAndInspect(ctx context.Context, filter Filter, wanted func(Container) bool) ([]Container, error) {
	l, err := c.List(ctx, filter)
	if err != nil {
		return nil, err
	}
	return c.InspectListed(ctx, l.Containers, wanted)
}
