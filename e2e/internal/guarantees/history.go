//go:build e2e

package guarantees

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is the first word of an event.
type Kind string

// These are the kinds of events.
const (
	up        Kind = "up"     // create a network
	down      Kind = "down"   // remove a network and its containers
	policySet Kind = "policy" // weft policy set

	run        Kind = "run"     // docker run -d, with a restart policy until it is stopped
	oneOff     Kind = "one-off" // a container without a name runs and is removed
	stop       Kind = "stop"
	start      Kind = "start"
	remove     Kind = "remove"
	recreate   Kind = "recreate"
	connect    Kind = "connect"
	disconnect Kind = "disconnect"
	publish    Kind = "publish"
	unpublish  Kind = "unpublish"

	pluginKilled      Kind = "plugin-killed"
	pluginSet         Kind = "plugin-set"
	pluginReinstalled Kind = "plugin-reinstalled"
	dockerRestarted   Kind = "docker-restarted"
	dockerKilled      Kind = "docker-killed"
	reboot            Kind = "reboot"
	powerCut          Kind = "power-cut"

	routerOff   Kind = "router-off" // its DHCP server stops
	routerOn    Kind = "router-on"
	routerReset Kind = "router-reset" // it restarts without its leases
	cableOut    Kind = "cable-out"
	cableIn     Kind = "cable-in"
	vlanMissing Kind = "vlan-missing"
	vlanBack    Kind = "vlan-back"
	cardRenamed Kind = "card-renamed"

	// These happen only without a real engine. In a cluster, the first two happen on all hosts.
	dateBack    Kind = "date-back" // the date is set, as by NTP, and no time passes
	dateForward Kind = "date-forward"
	dateStrays  Kind = "date-strays" // that of one host is set back by less than the hosts tolerate, or corrected

	// These happen only on one host with Docker 29.
	job            Kind = "job"             // a container with a new name runs and is removed
	rename         Kind = "rename"          // docker rename: web becomes db, or db web
	reserve        Kind = "reserve"         // weft address reserve
	forget         Kind = "forget"          // weft address forget
	declareStatic  Kind = "static"          // weft address static, for the addresses of ip-static
	releaseRemoved Kind = "release-removed" // weft address release --removed
	lastRelease    Kind = "last-release"    // the host begins with it
	upgrade        Kind = "upgrade"
	timePasses     Kind = "time-passes"
	routerReplaced Kind = "router-replaced" // by one of another kind
	routerMoved    Kind = "router-moved"    // its successor has another address, and the host follows
	routerReserves Kind = "router-reserves" // an address for the container's MAC address
	routerFull     Kind = "router-full"     // guests lease all free addresses
	prefixChanges  Kind = "prefix-changes"
	phoneJoins     Kind = "phone-joins"      // it leases the lowest free address
	phoneSleeps    Kind = "phone-sleeps"     // it keeps its lease, and answers no probe
	leaseTaken     Kind = "lease-taken"      // the router gives a running container's address to the phone, and hours pass
	printerTakes   Kind = "printer-takes"    // it is configured with the container's last address
	oldHostReturns Kind = "old-host-returns" // another host boots with a copy of the container, and is switched off again
	devicesLeave   Kind = "devices-leave"    // phone, printer and guests

	// These happen only before Docker 29.
	pin   Kind = "pin"   // weft address pin
	unpin Kind = "unpin" // weft address pin --undo

	// These happen only among several hosts. There, a host stays off after a power cut until it boots.
	shutdown Kind = "shutdown"
	boot     Kind = "boot"
	move     Kind = "move" // a container is removed, and runs on another host

	// These happen only in a swarm.
	deploy   Kind = "deploy" // create a network and its services
	undeploy Kind = "undeploy"
	redeploy Kind = "redeploy" // deploy follows undeploy at once
	update   Kind = "update"
	scale    Kind = "scale" // from two replicas to one, or back
	drain    Kind = "drain"
	activate Kind = "activate"
)

// These are the options of events.
const (
	withPort     = "-p"
	policyClosed = "closed"
	policyOpen   = "open"
	policyForget = "forget"      // weft policy forget
	whileKilled  = "killed"      // the plugin misses the network's removal
	routerLate   = "router-late" // the router returns after the containers have started
	withoutVLAN  = "without-vlan"
	newCardName  = "new-card-name"
	stopFirst    = "stop-first"
	startFirst   = "start-first"

	withMAC   = "mac"       // --mac-address
	ipFree    = "ip-free"   // an unused address of the router's or the network's range
	ipStatic  = "ip-static" // an address outside all ranges
	ipOf      = "ip-of-"    // the address that somebody has, or had last
	slowly    = "slowly"    // the device answers ARP late
	unplugged = "unplugged" // the host gets its cable after the start of its containers
	overIPv6  = "ipv6"
	minutes   = "minutes"
	hours     = "hours"
	anHour    = "hour"
	aYear     = "year"

	longOutage   = "long-outage" // it outlasts the leases, and the router is late
	cardAdded    = "card-added"  // from now on, a new card name swaps the names of two cards
	cardReplaced = "card-replaced"
	cardLate     = "card-late"    // it appears while weft waits
	cardMissing  = "card-missing" // it appears after the starts, under its other name

	byClientID       = "by-client-id"
	byMAC            = "by-mac"
	notAuthoritative = "not-authoritative"
	answersARP       = "answers-arp" // for its clients, with their MAC addresses
	slaacOnly        = "slaac-only"
)

// syntax describes the events of one kind.
type syntax struct {
	kind                     Kind
	weight                   int // how often the generator chooses it, relative to the others of its list
	container, network, host bool
	options                  []string
}

// Event is one line of a history, such as "run web shop -p".
type Event struct {
	Kind                             Kind
	Container, Network, Host, Option string
}

func (e Event) String() string {
	words := []string{string(e.Kind), e.Container, e.Network, e.Host, e.Option}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// Label returns the kind and the option, by which events are counted.
func (e Event) Label() string {
	return Event{Kind: e.Kind, Option: e.Option}.String()
}

func (e Event) needsClock() bool {
	return e.Kind == timePasses || e.Kind == leaseTaken || e.Option == longOutage
}

// needsQuickEngine reports whether an event needs a moment that only the test's own engine can hit each time.
func (e Event) needsQuickEngine() bool { return e.Option == whileKilled }

func (e Event) setsDate() bool {
	return e.Kind == dateBack || e.Kind == dateForward || e.Kind == dateStrays
}

// History is what happens to the hosts, beginning with the installation of weft.
type History []Event

func (h History) String() string {
	var text strings.Builder
	for _, e := range h {
		fmt.Fprintln(&text, e)
	}
	return text.String()
}

// Parse reads a history with one event on each line. # begins a comment.
func Parse(way Way, text string) (History, error) {
	known := way.allEvents()
	var h History
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		line = strings.Join(strings.Fields(line), " ")
		if line == "" {
			continue
		}
		i := slices.IndexFunc(known, func(e Event) bool { return e.String() == line })
		if i < 0 {
			return nil, fmt.Errorf("%q: no such event in the %s way; see the scenarios in e2e/internal/guarantees", line, way)
		}
		h = append(h, known[i])
	}
	return h, nil
}
