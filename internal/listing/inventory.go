package listing

import "net/netip"

// Inventory is what `docker network ls` and `docker ps` list.
type Inventory struct {
	Networks   map[string]string // Networks has the names by ID. Each name is safe as one word in a command.
	Containers []Summary         // Containers has the newest first.
}

// Summary is a line of `docker ps`.
type Summary struct {
	ID, Name, Image string
	State           string       // State is one word, such as running.
	Status          string       // Status is for people, such as "Up 2 minutes (healthy)".
	NetworkMode     string       // NetworkMode is the value of --network, such as container:ID.
	Networks        []Attachment // Networks is sorted by name.
	Ports           []Port       // Ports lacks those that a plugin publishes.
}

// Attachment connects a container to a network. While the container is stopped, it has only the network's name.
type Attachment struct {
	Network  string
	Endpoint string
	Addrs    []netip.Addr
}

// Port is a port as Docker lists it. If it is only exposed, it has neither IP nor PublicPort.
type Port struct {
	IP                      netip.Addr
	PublicPort, PrivatePort uint16
	Type                    string
}

// ContainerNames returns the names of containers by the IDs of their endpoints.
func (v Inventory) ContainerNames() map[string]string {
	names := map[string]string{}
	for _, c := range v.Containers {
		for _, a := range c.Networks {
			if a.Endpoint != "" {
				names[a.Endpoint] = c.Name
			}
		}
	}
	return names
}
