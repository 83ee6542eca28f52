package options

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// DHCPOptions holds the options that are sent to a DHCP server for a container, as the user typed them; "" means the
// default. The options are KEY=VALUE for all containers of a network, KEY.NAME=VALUE for the container NAME, and
// KEY=VALUE among the options of an endpoint.
type DHCPOptions struct {
	clientID string // the client identifier: duid, mac, name, hex bytes or text
	vendor   string
	hostname string // the host name to send, or one of the keywords name and none
	register string // the option register_dns: "true" or "false"
	timeout  time.Duration
}

// Keywords in DHCP options; any other value is taken literally.
const (
	byDUID = "duid" // derive the client identifier from the host's DUID and the client's IAID (RFC 4361)
	byMAC  = "mac"  // use the MAC address as the client identifier
	byName = "name" // use the container's name as the client identifier or host name
	noName = "none" // send no host name
)

const (
	minTimeout = time.Second
	// maxTimeout leaves time to respond to the engine, which waits 10 s.
	maxTimeout     = 9 * time.Second
	maxOptionBytes = 128 // the maximum length of a client identifier or vendor class
)

// dhcpParsers has the parser for the value of each of optionspec.DHCPOptions. all means that the option applies to all
// containers of a network.
var dhcpParsers = map[string]func(t *DHCPOptions, value string, all bool) error{
	"dhcp_timeout": (*DHCPOptions).setTimeout,
	"client_id":    (*DHCPOptions).setClientID,
	"hostname":     (*DHCPOptions).setHostname,
	"register_dns": (*DHCPOptions).setRegisterDNS,
	"vendor_class": (*DHCPOptions).setVendorClass,
}

func isDHCPOption(name string) bool {
	_, known := optionspec.FindDHCPOption(name)
	return known
}

// set parses one option. all is as in dhcpParsers.
func (t *DHCPOptions) set(key, value string, all bool) error {
	parse := dhcpParsers[key]
	if parse == nil {
		return errors.New("not a DHCP option; remove it")
	}
	return parse(t, value, all)
}

func (t *DHCPOptions) setTimeout(value string, _ bool) error {
	d, err := time.ParseDuration(value)
	if err != nil || d < minTimeout || d > maxTimeout {
		return fmt.Errorf("choose %s to %s, with the unit", minTimeout, maxTimeout)
	}
	t.timeout = d
	return nil
}

func (t *DHCPOptions) setClientID(value string, all bool) error {
	t.clientID = value
	if all && !slices.Contains([]string{byDUID, byMAC, byName}, value) {
		return fmt.Errorf("all containers of the network would have one client identifier; "+
			"choose duid, mac or name, or write client_id.CONTAINER=%s", Clip(value))
	}
	_, err := clientID(value)
	return err
}

func (t *DHCPOptions) setHostname(value string, all bool) error {
	t.hostname = value
	if all && value != byName && value != noName {
		return fmt.Errorf("all containers of the network would have one name; choose name or none, or write hostname.CONTAINER=%s", Clip(value))
	}
	return checkHostname(value)
}

func (t *DHCPOptions) setRegisterDNS(value string, _ bool) error {
	t.register = value
	if value != "true" && value != "false" {
		return errors.New("choose true or false")
	}
	return nil
}

func (t *DHCPOptions) setVendorClass(value string, _ bool) error {
	t.vendor = value
	return checkVendor(value)
}

// clientID parses a client identifier: hex (0x0102, 01:02) or text.
func clientID(s string) ([]byte, error) {
	digits, isHex := strings.CutPrefix(s, "0x")
	if parts := strings.Split(s, ":"); len(parts) > 1 {
		isHex = !slices.ContainsFunc(parts, func(p string) bool { return len(p) != 2 })
		digits = strings.ReplaceAll(s, ":", "")
	}
	if isHex {
		b, err := hex.DecodeString(digits)
		if err != nil || len(b) < 2 || len(b) > maxOptionBytes {
			return nil, fmt.Errorf("not 2 to %d bytes in hex; write it as 0x01024211 or 01:02:42:11", maxOptionBytes)
		}
		return b, nil
	}
	if s == "" || len(s) >= maxOptionBytes || !printable(s) {
		return nil, fmt.Errorf("choose duid, mac, name, hex (0x01024211), or up to %d printable characters", maxOptionBytes-1)
	}
	return append([]byte{0}, s...), nil // type 0 marks an identifier that is not a hardware address (RFC 2132, 9.14)
}

func checkVendor(s string) error {
	if s == "" || len(s) > maxOptionBytes || !printable(s) {
		return fmt.Errorf("use 1 to %d printable characters", maxOptionBytes)
	}
	return nil
}

// checkHostname accepts one label of a DNS name, or a keyword.
func checkHostname(s string) error {
	bad := func(r rune) bool {
		return (r < 'a' || 'z' < r) && (r < 'A' || 'Z' < r) && (r < '0' || '9' < r) && r != '-'
	}
	if s == "" || len(s) > 63 || strings.ContainsFunc(s, bad) || s[0] == '-' || s[len(s)-1] == '-' {
		return errors.New("not a host name; use 1 to 63 letters, digits and dashes, no dash first or last, and no domain")
	}
	return nil
}

// printable reports whether s is printable ASCII.
func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || '~' < r })
}

// Over returns t, with o's values for unset fields.
func (t DHCPOptions) Over(o DHCPOptions) DHCPOptions {
	return DHCPOptions{
		clientID: cmp.Or(t.clientID, o.clientID), vendor: cmp.Or(t.vendor, o.vendor), hostname: cmp.Or(t.hostname, o.hostname),
		register: cmp.Or(t.register, o.register), timeout: cmp.Or(t.timeout, o.timeout),
	}
}

// ByHostDUID reports whether the user wrote client_id=duid.
func (t DHCPOptions) ByHostDUID() bool { return t.clientID == byDUID }

// OnlyClientID returns t without its other options.
func (t DHCPOptions) OnlyClientID() DHCPOptions { return DHCPOptions{clientID: t.clientID} }

// Apply sets the options on a client. name is the container's name, or "" if unknown.
func (t DHCPOptions) Apply(s *dhcp.Identity, name string) {
	s.ByMAC, s.ClientID = t.clientID == byMAC, nil
	switch t.clientID {
	case "", byDUID, byMAC:
	case byName:
		if name != "" {
			s.ClientID, _ = clientID(name) // if the name is not a valid identifier, the default is used
		}
	default:
		s.ClientID, _ = clientID(t.clientID) // DHCPOptions.set has already validated the value
	}
	s.Name, s.Vendor, s.Register, s.Patience = t.Hostname(name), t.vendor, t.register == "true", t.timeout
}

// Hostname returns the host name to send for the container of a name, or "" for none.
func (t DHCPOptions) Hostname(name string) string {
	switch t.hostname {
	case "", byName:
		return name
	case noName:
		return ""
	}
	return t.hostname
}

// setDHCPOption parses an option for a DHCP server, and reports whether key is one.
func (o *Pool) setDHCPOption(key, value string) (bool, error) {
	key, name, one := strings.Cut(key, ".")
	declared, known := optionspec.FindDHCPOption(key)
	if !known {
		return false, nil
	}
	if one {
		if declared.Scope == optionspec.WholeNetwork {
			return true, fmt.Errorf("applies to the whole network; write it as %s, without a container's name", key)
		}
		if err := allocator.CheckName(name); err != nil {
			return true, err
		}
	}
	t := o.PerContainer[name]
	err := t.set(key, value, !one)
	if o.PerContainer == nil {
		o.PerContainer = map[string]DHCPOptions{}
	}
	o.PerContainer[name] = t
	return true, err
}

// needsDHCP returns an error if there are options for a DHCP server, but no server.
func (o *Pool) needsDHCP() error {
	if o.DHCP != "" {
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(o.Raw)) {
		if word, _, _ := strings.Cut(k, "."); isDHCPOption(word) || k == Fallback {
			return fmt.Errorf("ipam option %s: needs a DHCP server; add dhcp=INTERFACE, or leave it out", Clip(k))
		}
	}
	return nil
}

// DHCPOptionsFor returns the DHCP options for the container with a name. name is "" if it is unknown.
func (o *Pool) DHCPOptionsFor(name string) DHCPOptions {
	all := o.PerContainer[""]
	if name == "" {
		return all
	}
	return o.PerContainer[name].Over(all)
}

// ParseDHCPOptions parses the options of an endpoint.
func ParseDHCPOptions(options map[string]string) (t DHCPOptions, err error) {
	for _, k := range slices.Sorted(maps.Keys(options)) {
		if err := t.set(k, respellEndpointOption(k, options[k]), false); err != nil {
			return t, fmt.Errorf("endpoint option %s=%s: %w", k, Clip(options[k]), withCause(options[k], err))
		}
	}
	return t, nil
}
