package datapath

// The sets for containers that use a published port of a container on another bridge.
const (
	// SetSharedSubnets (Net, Link, To) has the subnets and bridges of the other networks of the container that publishes
	// ports at the address To. It would reply to clients there directly, so they are masqueraded.
	SetSharedSubnets Set = "shared_subnets"
	// SetMemberAlias (Link, Net, Class) has the addresses that the containers on the bridge Link have on other networks,
	// and their policy class on Link.
	SetMemberAlias Set = "member_alias"
	// SetMasqueradeBridges (Link, Net as in SetOpen) has the bridges of networks with masquerade_bridges=true.
	SetMasqueradeBridges Set = "masquerade_bridges"
)
