// Package errtext has the words by which commands recognize weft's own errors and warnings. Docker and the admin socket
// pass on only text, so errors.Is cannot be used. Both the code that writes a message and the code that matches it take
// the words from here.
//
// Docker stores the error of a container's last start, so the words must stay as they are.
package errtext

// These words are in the errors of a container's start.
const (
	// ChooseAnother begins the advice about a refused address, MAC address or port. The same start would fail again.
	ChooseAnother = "choose another"
	// ChooseAnotherHostPort is the advice about a host port that another program or container has.
	ChooseAnotherHostPort = ChooseAnother + " host port"
	// InUse follows an address that is taken.
	InUse = "is in use"
	// ContainerOnOtherHost has an address on the LAN, and may be a copy of the container that starts.
	ContainerOnOtherHost = "a container on another host"
	// NeedsNoPorts begins the error about a LAN container whose host port is taken.
	NeedsNoPorts = "a LAN container needs no -p"
	// PublishedFor precedes the address and the port of the container that has a host port.
	PublishedFor = "published for "
)

// These words are in the errors of the DHCP client.
const (
	// NoCarrier follows a link on which no request can be sent.
	NoCarrier = "has no carrier"
	// CheckThat begins the advice after no server has answered.
	CheckThat = "check that "
	// LeaseRefused precedes the reason why a server has not extended a lease.
	LeaseRefused = "refused: "
)

// These words are in the errors of calls to an address server.
const (
	// UnknownAuthority is the issuer of a certificate that the plugin does not trust.
	UnknownAuthority = "unknown authority"
	// ToServerFile precedes the name of the token or certificate that the administrator must write.
	ToServerFile = " to servers/"
)

// StrictRPFilter is in the warning about a parent that drops the containers' packets to the host.
const StrictRPFilter = "strict rp_filter"

// ParentNameTaken returns the warning about a missing parent whose name belongs to another card.
func ParentNameTaken(parent string) string {
	return "parent " + parent + " does not exist, and another card of this host has its name"
}

// Option returns the start of an error about a network's option.
func Option(name string) string { return "option " + name + ":" }
