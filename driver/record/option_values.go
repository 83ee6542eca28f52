package record

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input"
)

// setParent accepts a link, or a link for each host as in host1:eth0,*:ens3.
func setParent(s *settings, v string) error {
	if input.Keyword(v) == "auto" {
		v = "auto"
	}
	s.Parent = v
	list, err := input.PerHost(v)
	if err != nil {
		return err
	}
	for _, link := range list {
		if err := checkLinkName(link.Value, 15); err != nil {
			return err
		}
	}
	return nil
}

func setBridge(s *settings, v string) error {
	s.Bridge = v
	if strings.HasPrefix(strings.ToLower(v), datapath.OVS) {
		s.Bridge = datapath.OVS + v[len(datapath.OVS):]
	}
	return checkLinkName(cmp.Or(s.OVS(), v), 15)
}

// setTrusted parses interfaces separated by colons, as the built-in driver does, or by commas or spaces. "eth0,eth1" is
// also a valid name of a single interface, and a stored network may have it as such: see [RespellOptions].
func setTrusted(s *settings, v string) error {
	s.Trusted = strings.Split(v, ":")
	err := checkLinkNames(s.Trusted)
	if err == nil || !strings.ContainsAny(v, ", \t\n") {
		return err
	}
	s.Trusted = splitInterfaces(v)
	return checkLinkNames(s.Trusted)
}

func splitInterfaces(v string) []string { return input.Words(strings.ReplaceAll(v, ":", ",")) }

func checkLinkNames(names []string) error {
	for _, name := range names {
		if err := checkLinkName(name, 15); err != nil {
			return err
		}
	}
	return nil
}

// explained replaces err with a more helpful error if the value has a pasted character, such as a smart quote. A
// comment may contain any character, so a value with comments is only checked for rules that a comment hides by
// mistake.
func explained(value string, err error) error {
	if strings.Contains(value, "#") {
		return cmp.Or(policy.CheckComments(value), err)
	}
	return cmp.Or(input.Typography(value), err)
}

// entries splits a list with the given function. An empty list gives one empty entry, which the option's parser then
// rejects with its own error.
func entries(split func(string) []string, v string) []string {
	list := split(v)
	if len(list) == 0 {
		return []string{""}
	}
	return list
}

func setMasquerade(s *settings, v string) error {
	on, err := parseBool(v)
	s.masquerade = strconv.FormatBool(on)
	return err
}

// setParsed returns a setter that parses the option's value with parse, and stores the result in a field.
func setParsed[S, T any](field func(*S) *T, parse func(string) (T, error)) func(*S, string) error {
	return func(s *S, v string) (err error) {
		*field(s), err = parse(v)
		return err
	}
}

func setBool(field func(*settings) *bool) func(*settings, string) error {
	return setParsed(field, parseBool)
}

func parseBool(v string) (bool, error) {
	b, ok := input.Bool(v)
	if !ok {
		return false, fmt.Errorf("%q is not valid; write true or false", Clip(v))
	}
	return b, nil
}

func setAddr(field func(*settings) *netip.Addr, f Family) func(*settings, string) error {
	return func(s *settings, v string) error {
		a, err := netip.ParseAddr(v)
		if err != nil || a.Zone() != "" || !f.Of(a.Unmap()) {
			return fmt.Errorf("%q is not an IPv%d address; write it as %s", Clip(v), f, f.example())
		}
		*field(s) = a.Unmap()
		return nil
	}
}

func setHostAddrs(s *settings, v string) error {
	for _, part := range entries(input.Words, v) {
		a, err := netip.ParseAddr(part)
		if err != nil || a.Zone() != "" || a.Is4In6() {
			return fmt.Errorf("%q is not an address; write one, or one of each family with a comma between", Clip(part))
		}
		s.HostAddrs = append(s.HostAddrs, a)
	}
	return nil
}

func setGateway(field func(*settings) *GatewayMode) func(*settings, string) error {
	return setChoice(field, GatewayNAT, GatewayUnprotected, GatewayRouted, GatewayIsolated)
}

func setChoice[T ~string](field func(*settings) *T, choices ...T) func(*settings, string) error {
	return func(s *settings, v string) error {
		choice := T(input.Keyword(v))
		if !slices.Contains(choices, choice) {
			texts := make([]string, len(choices))
			for i, c := range choices {
				texts[i] = string(c)
			}
			return notAChoice("a choice", v, texts)
		}
		*field(s) = choice
		return nil
	}
}

// checkLinkName accepts the names that the kernel accepts, except "." and names with a colon, which
// marks an alias.
func checkLinkName(name string, most int) error {
	if name == "" || name == "." || name == ".." || len(name) > most {
		return fmt.Errorf("%q is not an interface name of 1 to %d bytes", Clip(name), most)
	}
	for _, c := range []byte(name) {
		if c <= ' ' || c >= 0x7f || c == '/' || c == ':' || c == '%' || c == '"' {
			return fmt.Errorf("%q is not an interface name; remove spaces and the characters / : %% \"", Clip(name))
		}
	}
	return nil
}

// Clip shortens user input for an error message and keeps it on one line.
func Clip(s string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(s[:min(len(s), 80)], "\n", " "), "?")
}

// parseVLANs parses and sorts a list of VLAN IDs; the argument most limits their number. A plus sign also separates
// IDs, because --network splits at commas.
func parseVLANs(text string, most int) (list []int, err error) {
	for _, word := range entries(input.Words, strings.ReplaceAll(text, "+", ",")) {
		n, err := strconv.Atoi(word)
		list = append(list, n)
		if err != nil || n < 1 || n > 4094 || len(list) > most {
			return []int{0}, fmt.Errorf("%q is not valid; write a VLAN from 1 to 4094, and trunks as 10,20 or 10+20", Clip(text))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(list))), nil
}

func setVLAN(to *int, text string) error {
	list, err := parseVLANs(text, 1)
	*to = list[0]
	return err
}
