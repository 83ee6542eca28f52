package optionspec

import "slices"

// These are the values of -o mode=.
const (
	ModeBridge  = "bridge"
	ModeMacvlan = "macvlan"
	ModeIPvlan  = "ipvlan"
	ModeOverlay = "overlay"
	ModeRouted  = "routed"
)

// Modes lists the modes of the networks that have an option. Hints suggest the first one.
type Modes []string

// anyMode also stands for the modes of backends that another program gives the driver.
const anyMode = "*"

// Has reports whether networks of a mode have the option.
func (m Modes) Has(mode string) bool { return slices.Contains(m, mode) || slices.Contains(m, anyMode) }

var (
	// Switched has the modes in which the host has a link to each container.
	Switched = Modes{ModeBridge, ModeOverlay, ModeRouted}
	// OnParent has the modes in which containers attach to an interface of the host.
	OnParent = Modes{ModeMacvlan, ModeIPvlan}

	// oneLink has the switched modes in which the containers share an Ethernet segment.
	oneLink     = Modes{ModeBridge, ModeOverlay}
	allModes    = Modes{anyMode}
	bridgeOnly  = Modes{ModeBridge}
	macvlanOnly = Modes{ModeMacvlan}
	ipvlanOnly  = Modes{ModeIPvlan}
	overlayOnly = Modes{ModeOverlay}
	routedOnly  = Modes{ModeRouted}
)

// noRates explains why macvlan and ipvlan have no rate limits.
const noRates = "needs mode bridge or overlay: with macvlan and ipvlan, only the container itself could limit or mark its packets; " +
	"remove it, or use -o bridge= with a bridge on the LAN"
