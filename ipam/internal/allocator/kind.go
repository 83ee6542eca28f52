package allocator

// Kind is the reason why an address is recorded.
type Kind string

// These are the values of Kind, as written in records.
const (
	Gateway  Kind = "gateway"
	Auto     Kind = "auto"     // weft chose the address
	Explicit Kind = "explicit" // the address was requested by --ip, --aux-address, or a repeated request of the engine
	Named    Kind = "named"    // the address was bound to or reserved for the container's name
	Bound    Kind = "kept"     // no host holds the address; a shared space keeps it for a name
	// Auxiliary replaces Explicit in a claim once the address is known to be an --aux-address of the host's network.
	Auxiliary Kind = "auxiliary"
)
