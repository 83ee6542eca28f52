package engine

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/listing"
)

// Inventory lists the networks and running containers of the engine. all adds the stopped containers.
func (c Client) Inventory(ctx context.Context, all bool) (listing.Inventory, error) {
	networks, err := c.NetworkNames(ctx)
	if err != nil {
		return listing.Inventory{}, err
	}
	containers, err := c.Summaries(ctx, all, nil)
	if err != nil {
		return listing.Inventory{}, err
	}
	return listing.Inventory{Networks: networks, Containers: containers}, nil
}

// NetworkNames returns only the networks of [Client.Inventory].
func (c Client) NetworkNames(ctx context.Context) (map[string]string, error) {
	e := openForCommand(c.Socket, maxItemSize)
	defer e.client.CloseIdleConnections()
	networks, err := getList[struct{ ID, Name string }](ctx, e, "/networks")
	if err != nil {
		return nil, err
	}
	names := map[string]string{}
	for _, n := range networks {
		names[n.ID] = shellSafeName(n.Name, n.ID)
	}
	return names, nil
}

// Summaries returns only those containers of [Client.Inventory] that pass a filter.
func (c Client) Summaries(ctx context.Context, all bool, filter Filter) (list []listing.Summary, err error) {
	e := openForCommand(c.Socket, maxItemSize)
	defer e.client.CloseIdleConnections()
	containers, err := getList[struct {
		containerSummary
		Ports []listing.Port
	}](ctx, e, Containers.list+filter.query(all))
	if err != nil {
		return nil, err
	}
	for _, c := range containers {
		list = append(list, c.summary(c.Ports))
	}
	return list, nil
}

// containerSummary is an item of the engine's list of containers. It omits labels and ports, which can be large, to save
// the plugin's memory.
type containerSummary struct {
	ID, Image, State, Status string
	Names                    []string
	HostConfig               struct{ NetworkMode string }
	NetworkSettings          networkSettings
}

func (c containerSummary) summary(ports []listing.Port) listing.Summary {
	s := listing.Summary{
		ID: c.ID, Name: ownName(c.Names), Image: c.Image, State: c.State, Status: c.Status,
		NetworkMode: c.HostConfig.NetworkMode, Ports: ports,
	}
	for _, ep := range c.NetworkSettings.endpoints() {
		addrs := slices.DeleteFunc([]netip.Addr{ep.IPv4, ep.IPv6}, func(a netip.Addr) bool { return !a.IsValid() })
		s.Networks = append(s.Networks, listing.Attachment{Network: ep.NetworkName, Endpoint: ep.ID, Addrs: addrs})
	}
	return s
}
