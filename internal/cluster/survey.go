package cluster

import "net/netip"

// Survey is what the other hosts say about a VNI, which this host need not have.
type Survey struct {
	// Clustered is false if this host is not configured for a cluster.
	Clustered bool
	// Hosts has the settings of each other host that has the network.
	Hosts []Settings `json:",omitempty"`
	// Own has this host's settings, if it has the network.
	Own *Settings `json:",omitempty"`
	// OtherPolicy has the names of the hosts whose options give the network another policy than this host's.
	OtherPolicy []string `json:",omitempty"`
	// Outdated has the names of the hosts whose release knows no named policies.
	Outdated []string `json:",omitempty"`
	// Incomplete says why Hosts may lack a host, and what to do.
	Incomplete string `json:",omitempty"`
}

// Settings is the part of a host's advertisement on which all hosts of a network must agree.
type Settings struct {
	Name       string // the host name
	Port       uint16
	Encryption string // none, wireguard or ipsec
	Subnets    []netip.Prefix
	Spaces     []Space
}

// SettingsOf returns the settings in an advertisement.
func SettingsOf(p Advertisement) Settings {
	return Settings{Name: p.Name, Port: p.Port, Encryption: p.encryption(), Subnets: p.Subnets, Spaces: p.Spaces}
}
