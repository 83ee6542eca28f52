package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// maxPortArgs limits the arguments of `weft publish` and `weft unpublish`.
const maxPortArgs = 4096

// publish implements `weft publish`.
func (p program) publish() *cobra.Command {
	c := &cobra.Command{
		Use: "publish CONTAINER PORT...", Short: "Publish ports of a running container", Args: argCount(2, maxPortArgs),
		Long: `Publish ports of a running container. Write each PORT as after docker run -p. Without a host port, weft
chooses a free one, and keeps it.

If the plugin learns the names of containers (from Docker 29 on, or after weft install --docker-socket), the ports come
back whenever a container with this name starts on the network. Otherwise they end when the container stops.`,
		Example: "  weft publish web 8080:80\n  weft publish web 53:53/udp 127.0.0.1:9000-9009:9000-9009",
	}
	find := p.socketFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		container, a, err := p.publishPorts(c.Context(), find, words)
		if err != nil {
			return err
		}
		until := "The ports close when the container stops: Docker does not tell the plugin its name. To keep them,\n" +
			"use Docker 29 and weft's IPAM; or run `weft install --docker-socket`,\n" + remedy.SocketRisk + "."
		if a.SavedPorts {
			until = fmt.Sprintf("The ports reopen whenever a container named %s starts on the network, until `weft unpublish`.", container.Name)
		}
		if a.NeedsSubnet.IsValid() {
			until += fmt.Sprintf("\nAfter `docker compose down`, repeat this command: %s may be an automatic subnet.\n"+
				"Ports outlast a network that is created with weft's IPAM and `subnet:` (docker network create: --subnet).", a.NeedsSubnet)
		}
		if a.LacksRoute {
			until += "\nOther machines get no answer yet: the policy has left the container without a default route. " +
				remedy.Restart(container.Name).Text("It gets one, and DNS queries then leave unless it has --dns, after: ")
		}
		for _, addr := range a.Missing {
			until += fmt.Sprintf("\nThis host does not have %s: ports there wait for it. If it is mistyped, see `ip -br addr`.", addr)
		}
		if socket, err := find(); err == nil {
			until = p.installationAt(socket, "").Adapt(until)
		}
		_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "%s: published %s\n%s\n", container.Name, strings.Join(a.Ports, ", "), until)
		return err
	}
	return c
}

// publishPorts publishes ports of a running container. words are the arguments of `weft publish`.
func (p program) publishPorts(ctx context.Context, find func() (string, error), words []string) (container engine.Container, a publish.Answer, err error) {
	if _, err := publish.ParseMappings(words[1:]); err != nil {
		return container, a, usageError{err}
	}
	e, err := p.queryEngine(ctx)
	if err != nil {
		return container, a, err
	}
	container, err = findContainer(e, words[0])
	if err != nil {
		return container, a, err
	}
	req := portsRequest(e, container, words[1:])
	switch {
	case container.ID == "":
		return container, a, fmt.Errorf("container %s: no such container; see docker ps", words[0])
	case container.State.Status != "running" && container.State.Status != "paused":
		return container, a, fmt.Errorf("container %s: not running; %s first", container.Name, remedy.Start(container.Name).Text("run "))
	}
	req.AutomaticPools = automaticPools(ctx, e, container)
	if err := p.post(ctx, find, admin.PathPublish, req, &a); err != nil {
		return container, a, err
	}
	if err := addRoutes(ctx, e, container, a.Routes); err != nil {
		return container, a, fmt.Errorf("container %s: the ports are published, but it cannot reply: %w; restart it, and repeat this command", container.Name, err)
	}
	return container, a, nil
}

// unpublish implements `weft unpublish`.
func (p program) unpublish() *cobra.Command {
	c := &cobra.Command{
		Use: "unpublish CONTAINER PORT...", Short: "Close ports that were opened with weft publish", Args: argCount(2, maxPortArgs),
		Long: `Close ports that were opened with weft publish, and forget them. PORT is the host's port, or what you
published. The container may be stopped or removed. Ports of docker run -p are part of the container, and stay.`,
		Example: "  weft unpublish web 8080\n  weft unpublish web 53/udp 127.0.0.1:9000-9009",
	}
	find := p.socketFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		ctx := c.Context()
		if _, err := publish.ParseSelectors(words[1:]); err != nil {
			return usageError{err}
		}
		e, err := p.queryEngine(ctx)
		if err != nil {
			return err
		}
		socket, err := find()
		if err != nil {
			return err
		}
		h, err := p.fetchRecoveredStatus(ctx, socket)
		if err != nil {
			return err
		}
		container, err := findContainer(e, words[0])
		hasSavedPorts := slices.ContainsFunc(h.Networks, func(n status.Network) bool { return n.SavedPorts[words[0]] != nil }) ||
			slices.ContainsFunc(h.RemovedNetworkPorts, func(k status.RemovedNetworkPorts) bool { return k.Container == words[0] })
		if hasSavedPorts && container.Name != words[0] { // The argument names a removed container, not a Compose service of the same name.
			container, err = engine.Container{Name: words[0]}, nil
		}
		if err != nil {
			return err
		}
		var a publish.Answer
		if err := admin.Post(ctx, socket, admin.PathUnpublish, portsRequest(e, container, words[1:]), &a); err != nil {
			return p.adviseFor(socket, err)
		}
		lines := []string{fmt.Sprintf("%s: unpublished %s", container.Name, strings.Join(a.Ports, ", "))}
		if len(a.Given) > 0 {
			lines = append(lines, "Still open, because -p publishes it too: "+strings.Join(a.Given, ", "))
		}
		for _, addr := range a.Renamed {
			lines = append(lines, fmt.Sprintf("Still open on the container at %s, which was renamed; unpublish it under its present name.", addr))
		}
		_, err = fmt.Fprintln(terminal.Writer{Writer: p.out}, strings.Join(lines, "\n"))
		return err
	}
	return c
}

// queryEngine queries this host's Docker Engine for its networks and containers.
func (p program) queryEngine(ctx context.Context) (*engine.Engine, error) {
	client, err := p.dockerClient()
	if err != nil {
		return nil, err
	}
	return client.Query(ctx)
}

// queryNetworks is like queryEngine, without the containers.
func (p program) queryNetworks(ctx context.Context) (*engine.Engine, error) {
	client, err := p.dockerClient()
	if err != nil {
		return nil, err
	}
	return client.QueryNetworks(ctx)
}

// findContainer finds a container by its name, its Compose service, or at least 12 characters of its ID. If there is
// none, the result has only the name.
func findContainer(e *engine.Engine, word string) (engine.Container, error) {
	found, names := engine.Container{Name: word}, []string{}
	for _, c := range e.Containers {
		switch {
		case c.Name == word:
			return c, nil
		case word != "" && c.Service == word, len(word) >= 12 && strings.HasPrefix(c.ID, word):
			found, names = c, append(names, c.Name)
		}
	}
	if len(names) > 1 {
		return engine.Container{}, fmt.Errorf("container %s: there are several; choose from %s", word, strings.Join(names, ", "))
	}
	return found, nil
}

// portsRequest returns the request that publishes or unpublishes ports of a container.
func portsRequest(e *engine.Engine, c engine.Container, ports []string) publish.Request {
	req := publish.Request{Container: c.Name, Ports: ports}
	for _, ep := range c.Endpoints {
		ownIPAM := slices.ContainsFunc(e.Networks, func(n engine.Network) bool {
			return n.ID == ep.Network && strings.TrimSuffix(n.IPAM.Driver, ":latest") == strings.TrimSuffix(n.Driver, ":latest")
		})
		if ep.ID != "" {
			req.Endpoints = append(req.Endpoints, publish.Place{Network: ep.Network, Endpoint: ep.ID, Named: ownIPAM && e.MajorVersion() >= 29})
		}
	}
	return req
}

// automaticPools returns the ranges in which a subnet may be automatic: the engine's default-address-pools, and the
// subnets of the container's networks that come from an IPAM plugin. If that setting is unknown, any may be.
func automaticPools(ctx context.Context, e *engine.Engine, c engine.Container) []netip.Prefix {
	pools, err := e.AddressPools(ctx)
	if err != nil {
		return []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	}
	for _, n := range e.Networks {
		attached := slices.ContainsFunc(c.Endpoints, func(ep engine.Endpoint) bool { return ep.Network == n.ID })
		if !attached || n.IPAM.Driver == "default" {
			continue
		}
		for _, config := range n.IPAM.Config {
			if subnet, err := netip.ParsePrefix(config.Subnet); err == nil {
				pools = append(pools, subnet)
			}
		}
	}
	return pools
}

// addRoutes gives a container on a LAN its route to the host sub-interface. The engine adds routes only when a
// container joins a network, and the plugin never enters a container's namespace.
func addRoutes(ctx context.Context, e *engine.Engine, c engine.Container, routes []publish.Route) error {
	if len(routes) == 0 {
		return nil
	}
	pid, err := e.Process(ctx, c.ID)
	if err != nil {
		return err
	}
	inside, err := nettrace.Of(pid)
	if err != nil {
		return err
	}
	defer inside.Close()
	for _, r := range routes {
		if err := inside.AddRoute(ctx, r.From, r.To); err != nil {
			return err
		}
	}
	return nil
}
