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
)

// These are the options of events.
const (
	withPort     = "-p"
	policyClosed = "closed"
	policyOpen   = "open"
	routerLate   = "router-late" // the router returns after the containers have started
	withoutVLAN  = "without-vlan"
	newCardName  = "new-card-name"
)

// syntax describes the events of one kind.
type syntax struct {
	kind               Kind
	weight             int // how often the generator chooses it, relative to the others of its list
	container, network bool
	options            []string
}

var bootOptions = []string{"", routerLate, withoutVLAN, newCardName}

// commands are what users type every day.
var commands = []syntax{
	{kind: up, weight: 8, network: true},
	{kind: down, weight: 2, network: true},
	{kind: policySet, weight: 3, network: true, options: []string{policyClosed, policyOpen}},
	{kind: run, weight: 14, container: true, network: true, options: []string{"", withPort}},
	{kind: oneOff, weight: 6, network: true},
	{kind: stop, weight: 4, container: true},
	{kind: start, weight: 8, container: true},
	{kind: remove, weight: 2, container: true},
	{kind: recreate, weight: 3, container: true},
	{kind: connect, weight: 5, container: true, network: true},
	{kind: disconnect, weight: 5, container: true, network: true},
	{kind: publish, weight: 6, container: true},
	{kind: unpublish, weight: 1, container: true},
}

// incidents are what happens to the host and its LAN.
var incidents = []syntax{
	{kind: pluginKilled, weight: 2},
	{kind: pluginSet, weight: 1},
	{kind: pluginReinstalled, weight: 1},
	{kind: dockerRestarted, weight: 1},
	{kind: dockerKilled, weight: 1},
	{kind: reboot, weight: 2, options: bootOptions},
	{kind: powerCut, weight: 2, options: bootOptions},
	{kind: routerOff, weight: 1},
	{kind: routerOn, weight: 12},
	{kind: routerReset, weight: 1},
	{kind: cableOut, weight: 1},
	{kind: cableIn, weight: 12},
	{kind: vlanMissing, weight: 1},
	{kind: vlanBack, weight: 8},
	{kind: cardRenamed, weight: 1},
}

// events returns all events of this kind on these networks.
func (s syntax) events(networks []string) []Event {
	containers, options := containerNames, s.options
	if !s.container {
		containers = []string{""}
	}
	if !s.network {
		networks = []string{""}
	}
	if options == nil {
		options = []string{""}
	}
	var all []Event
	for _, container := range containers {
		for _, network := range networks {
			for _, option := range options {
				all = append(all, Event{Kind: s.kind, Container: container, Network: network, Option: option})
			}
		}
	}
	return all
}

// Event is one line of a history, such as "run web shop -p".
type Event struct {
	Kind                       Kind
	Container, Network, Option string
}

func (e Event) String() string {
	words := []string{string(e.Kind), e.Container, e.Network, e.Option}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// Label returns the kind and the option, by which events are counted.
func (e Event) Label() string {
	return Event{Kind: e.Kind, Option: e.Option}.String()
}

// allEvents returns every event that a history can contain.
func allEvents() []Event {
	var all []Event
	for _, s := range slices.Concat(commands, incidents) {
		all = append(all, s.events(networkNames())...)
	}
	return all
}

// Labels returns the labels of all events, sorted.
func Labels() []string {
	var labels []string
	for _, e := range allEvents() {
		labels = append(labels, e.Label())
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}

// History is what happens to a host, beginning with the installation of weft.
type History []Event

func (h History) String() string {
	var text strings.Builder
	for _, e := range h {
		fmt.Fprintln(&text, e)
	}
	return text.String()
}

// Parse reads a history with one event on each line. # begins a comment.
func Parse(text string) (History, error) {
	known := allEvents()
	var h History
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		line = strings.Join(strings.Fields(line), " ")
		if line == "" {
			continue
		}
		i := slices.IndexFunc(known, func(e Event) bool { return e.String() == line })
		if i < 0 {
			return nil, fmt.Errorf("%q: no such event; see history.go and networks.go in e2e/internal/guarantees", line)
		}
		h = append(h, known[i])
	}
	return h, nil
}
