package options

import (
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/ipam/space"
)

// AutoLink is the value of dhcp= that leaves the choice of the interface to weft.
const AutoLink = "auto"

// LinkOn returns the interface that the value of dhcp= selects on a host: its name, AutoLink, or "" for no DHCP.
func LinkOn(value, host string) (string, error) {
	// If a per-host list spells this host's name inexactly, use the value for all other hosts, as stored networks do:
	// the interface is part of the pool ID and of each client's identity. Misreads keeps new networks from having such
	// a list.
	if inexact, ok := input.FindInexactHost(value, host); ok {
		return linkOrKeyword(inexact.Others)
	}
	list, err := input.PerHost(value)
	if err != nil {
		return "", err
	}
	link, err := input.OnHost(list, host)
	if err != nil {
		return "", err
	}
	return linkOrKeyword(link)
}

func linkOrKeyword(link string) (string, error) {
	word := input.Keyword(link)
	on, isBool := input.Bool(word)
	switch {
	case word == "t" || word == "f": // a single letter is more likely an interface name than a boolean
	case word == AutoLink || on:
		return AutoLink, nil
	case isBool:
		return "", nil
	}
	return link, space.CheckLink(link)
}
