package engine

import (
	"context"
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
func (c Client) ListContainers(ctx context.Context) (list []Container, err error) {
	e := c.openSlow(newestAPI)
	defer e.client.CloseIdleConnections()
	items, err := getList[listedContainer](ctx, e, Containers.list+"?all=1")
	if err != nil {
		return nil, adviseStart(err)
	}
	links := legacyLinks(items)
	for _, item := range items {
		name := ownName(item.Names)
		running := slices.Contains([]string{"running", "paused", "restarting"}, item.State)
		list = append(list, Container{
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
	slices.SortFunc(list, func(a, b Container) int { return strings.Compare(a.Name, b.Name) })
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
	slices.SortFunc(list, func(a, b Container) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// ListAndInspect is [Client.ListContainers] followed by [Client.InspectListed].
func (c Client) ListAndInspect(ctx context.Context, wanted func(Container) bool) ([]Container, error) {
	listed, err := c.ListContainers(ctx)
	if err != nil {
		return nil, err
	}
	return c.InspectListed(ctx, listed, wanted)
}
