package planfile

import (
	"strings"

	"github.com/weftnet/weft/internal/ipamapi"
)

// In the file, an entry of "hosts" is "ID": "NAME KEY".

// splitHostNames moves the names out of the entries of Hosts, as they were read from the file.
func (n *Network) splitHostNames() {
	n.hostNames = map[string]string{}
	for id, entry := range n.Hosts {
		words := strings.Fields(entry)
		if last := len(words) - 1; last > 0 { // a key has no spaces
			n.hostNames[id] = strings.Join(words[:last], " ")
			n.Hosts[id] = words[last]
		}
	}
}

// namedHosts returns the entries of "hosts" for the file.
func (n *Network) namedHosts() map[string]string {
	entries := map[string]string{}
	for id, key := range n.Hosts {
		entries[id] = strings.TrimSpace(n.hostNames[id] + " " + key)
	}
	return entries
}

// noteHostName records the current name of the requesting host, if it has joined the network.
func (n *Network) noteHostName(q ipamapi.Request) {
	if q.HostName == "" || n.Hosts[q.Host] == "" {
		return
	}
	if n.hostNames == nil {
		n.hostNames = map[string]string{}
	}
	n.hostNames[q.Host] = strings.Join(strings.Fields(q.HostName), " ")
}
