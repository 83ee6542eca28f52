package book

// Kind is the reason why an address is recorded.
type Kind string

// The kinds, as written in records.
const (
	Gateway  Kind = "gateway"
	Auto     Kind = "auto"     // chosen by weft
	Explicit Kind = "explicit" // --ip, --aux-address, or a repeated request of the engine
	Named    Kind = "named"    // kept or reserved for the container's name
	Kept     Kind = "kept"     // no host has it: in a shared space, it is kept for a name
	// Auxiliary replaces Explicit in a claim when its host's network is known to have it as an --aux-address.
	Auxiliary Kind = "auxiliary"
)
