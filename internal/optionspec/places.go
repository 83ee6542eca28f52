package optionspec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/plugin"
)

// Place is where users write options.
type Place int

// A name that several places have is advised for the first.
const (
	Network  Place = iota // -o
	IPAM                  // --ipam-opt
	Endpoint              // --driver-opt
	Plugin                // weft set
)

// Names returns the sorted names of a place that users write, without Docker's own.
func (p Place) Names() []string {
	var names []string
	switch p {
	case Network:
		names = networkNames()
	case IPAM:
		names = ipamWords()
	case Endpoint:
		names = endpointNames()
	case Plugin:
		names = slices.Clone(settings)
	}
	slices.Sort(names)
	return names
}

func networkNames() (names []string) {
	for _, o := range NetworkOptions {
		if !o.Hidden && !strings.HasPrefix(o.Name, plugin.OptionPrefix) {
			names = append(names, o.Name)
		}
	}
	return names
}

// ipamWords returns what may stand before the first dot of a key of the IPAM.
func ipamWords() []string {
	words := slices.DeleteFunc(IPAMNames(), func(name string) bool { return strings.Contains(name, ".") })
	return append(words, reserve)
}

func endpointNames() []string {
	names := EndpointDHCPNames()
	for _, o := range EndpointOptions {
		names = append(names, o.Name)
	}
	return names
}

// Find returns a key as this place spells it, or "" if the place does not have it.
func (p Place) Find(key string) string {
	if lower := strings.ToLower(key); strings.HasPrefix(lower, plugin.OptionPrefix) {
		forEndpoint := strings.HasPrefix(lower, plugin.OptionPrefix+"endpoint.")
		if p == Endpoint && forEndpoint || p == Network && !forEndpoint {
			return lower
		}
		return ""
	}
	word := key
	if p == IPAM { // A container's name, or an option of the address server, may follow a dot.
		word, _, _ = strings.Cut(key, ".")
	}
	for _, name := range p.Names() {
		if strings.EqualFold(name, strings.ReplaceAll(word, "-", "_")) {
			return name + key[len(word):]
		}
	}
	return ""
}

// Misplaced returns the rest of a sentence that begins with a key, and says where the key belongs. It returns "" if
// the key belongs to this place or to none.
func (p Place) Misplaced(key, value string) string {
	if p.Find(key) != "" || !plainWord().MatchString(key) {
		return ""
	}
	for other := range Plugin + 1 {
		if name := other.Find(key); name != "" {
			return other.advice(name, shownValue(name, value))
		}
	}
	return ""
}

func (p Place) advice(name, value string) string {
	switch p {
	case Network:
		return fmt.Sprintf("is an option of the network; use -o %s=%s (Compose: under the network, driver_opts)", name, value)
	case IPAM:
		if needsContainerName(name, value) {
			name += ".CONTAINER"
		}
		return fmt.Sprintf("is an --ipam-opt; use --ipam-opt %s=%s (docker network create also needs --ipam-driver weft:latest; "+
			"Compose: under ipam, driver: weft:latest and options)", name, value)
	case Endpoint:
		return fmt.Sprintf("is an option of one container; %suse --network name=NETWORK,driver-opt=%s=%s "+
			"(Compose: under the service's network, driver_opts)", likelierAdvice[name], name, value)
	default:
		return fmt.Sprintf("is a setting of the plugin; %srun: weft set %s=%s", likelierAdvice[name], name, value)
	}
}

// likelierAdvice comes first for the names with which people usually mean something else, or that open something.
var likelierAdvice = map[string]string{
	"ENCRYPT":       "to encrypt one overlay network, use -o encrypted=true; for all new ones, ",
	"FORWARD_GUARD": "off lets this host forward all traffic between its networks; for that, ",
	"ip":            "give the container --ip (Compose: ipv4_address), or for a swarm's service, ",
	"mac":           "give the container --mac-address (Compose: mac_address), or for a swarm's service, ",
}

// plainWord matches what needs no quotes in a shell, and cannot be a token or a URL with a password.
var plainWord = lazyregexp.New(`^[\w.,:/+-]{1,80}$`)

// shownValue returns a placeholder for a value that cannot be pasted or may be secret. Docker logs the error.
func shownValue(name, value string) string {
	if name == "SECRET" || name == "JOIN" || name == "STORE_PASSWORD" || !plainWord().MatchString(value) {
		return "VALUE"
	}
	return value
}
