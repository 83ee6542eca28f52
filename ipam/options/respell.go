package options

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/input"
)

// respell normalizes the value of an option to one spelling: 720h for 30d, true for yes. Records have this spelling, so
// hosts that compare their options agree. A value stays as typed if it is already valid in that spelling, or invalid in
// every spelling.
func respell(key, value string) string {
	word, _, forOne := strings.Cut(key, ".")
	switch {
	case key == First || word == "register_dns":
		if on, ok := input.Bool(value); ok {
			return strconv.FormatBool(on)
		}
	case key == "keep" || key == "quarantine" || word == "dhcp_timeout":
		return respellDuration(value)
	case key == Fallback:
		return respellFallback(value)
	case word == "reserve":
		return respellReservation(value)
	case isDHCPOption(word):
		return respellClientOption(word, value, !forOne)
	case slices.Contains([]string{"space", Tenant, "server", "server.prefix", "server.spare"}, key):
		return strings.TrimSpace(value)
	case word == "server": // the value is free text for the address server
		return strings.Trim(value, "\t\r\n")
	}
	return value
}

// respellEndpointOption is respell for an option of an endpoint, which applies to one container.
func respellEndpointOption(key, value string) string { return respell(key+".CONTAINER", value) }

func respellDuration(value string) string {
	if _, err := time.ParseDuration(value); err == nil {
		return value
	}
	duration, err := input.Duration(value)
	switch {
	case err != nil:
		return value
	case duration == 0:
		return "0"
	case duration%time.Hour == 0:
		return strconv.FormatInt(int64(duration/time.Hour), 10) + "h"
	case duration%time.Minute == 0:
		return strconv.FormatInt(int64(duration/time.Minute), 10) + "m"
	}
	return duration.String()
}

func respellFallback(value string) string {
	if input.Keyword(value) == refuseFallback {
		return refuseFallback
	}
	words := input.Words(value)
	for i, word := range words {
		if r, err := input.Range(word); err == nil {
			words[i] = formatRange(r)
		}
	}
	return joinUnlessSame(words, value)
}

func respellReservation(value string) string {
	words := input.Words(value)
	for i, word := range words {
		_, strict := net.ParseMAC(word)
		if mac, err := input.MAC(word); err == nil && strict != nil {
			words[i] = mac.String()
		}
	}
	return joinUnlessSame(words, value)
}

// joinUnlessSame joins words with commas. It returns typed instead if the two differ only by white space.
func joinUnlessSame(words []string, typed string) string {
	same := func(word, part string) bool { return word == strings.TrimSpace(part) }
	if slices.EqualFunc(words, strings.Split(typed, ","), same) {
		return typed
	}
	return strings.Join(words, ",")
}

// respellClientOption respells an option for a DHCP server. Valid text keeps its bytes, because the server knows the
// client by them. all means that the option applies to all containers of a network.
func respellClientOption(key, value string, all bool) string {
	if new(DHCPOptions).set(key, value, all) == nil {
		return value
	}
	if keyword, ok := clientKeyword(key, value); ok {
		return keyword
	}
	return strings.TrimSpace(value)
}

// clientKeyword returns the keyword of an option for a DHCP server that value spells, apart from case and space.
func clientKeyword(key, value string) (string, bool) {
	word := input.Keyword(value)
	switch key {
	case "client_id":
		return word, word == byDUID || word == byMAC || word == byName
	case "hostname":
		return word, word == byName || word == noName
	}
	return word, false
}
