// Package ps merges Docker's list of containers with weft's endpoints, for `weft ps` and the web page. It queries
// neither.
//
// Entry points: [Merge], [Print], [Ports].
package ps

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/internal/terminal"
)

// Container is an item of `weft ps --json`. Its form is stable: fields are added, never renamed.
type Container struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	Image    string    `json:"image"`
	State    string    `json:"state"`
	Status   string    `json:"status"`
	Networks []Network `json:"networks"`
	Ports    []Port    `json:"ports"`
	// Errors says what is wrong with the addresses or the gateway, and what to do.
	Errors []string `json:"errors,omitempty"`
}

// Network has a container's addresses on one network.
type Network struct {
	// Name is container:NAME if the container shares the network namespace of another.
	Name  string       `json:"name"`
	Addrs []netip.Addr `json:"addresses"`
}

// Merge returns Docker's containers in their order, with the addresses and ports of their endpoints.
func Merge(containers []listing.Summary, endpoints []status.Endpoint) []Container {
	byID := map[string]status.Endpoint{}
	for _, e := range endpoints {
		byID[e.ID] = e
	}
	list := []Container{}
	for _, s := range containers {
		c := Container{ID: s.ID, Name: s.Name, Image: s.Image, State: s.State, Status: s.Status, Networks: []Network{}}
		var published []status.Port
		for _, a := range s.Networks {
			e := byID[a.Endpoint]
			c.Networks = append(c.Networks, Network{a.Network, addresses(a, e)})
			published = append(published, e.Ports...)
		}
		if other, ok := strings.CutPrefix(s.NetworkMode, "container:"); ok {
			c.Networks = append(c.Networks, Network{"container:" + nameOf(other, containers), []netip.Addr{}})
		}
		c.Ports = Ports(published, s.Ports)
		list = append(list, c)
	}
	return list
}

// addresses returns the addresses of weft's endpoint, or those that Docker knows if the network has another driver. It
// omits placeholders, which the LAN does not reach.
func addresses(a listing.Attachment, e status.Endpoint) []netip.Addr {
	list := []netip.Addr{}
	if len(e.Addrs) == 0 {
		list = append(list, a.Addrs...)
	}
	for _, prefix := range e.Addrs {
		list = append(list, prefix.Addr())
	}
	return slices.DeleteFunc(list, slaac.IsPlaceholder)
}

// nameOf returns the name of the container with an ID or name, or the short ID if it is not listed.
func nameOf(id string, containers []listing.Summary) string {
	for _, c := range containers {
		if c.ID == id || c.Name == id {
			return c.Name
		}
	}
	return terminal.Short(id)
}
