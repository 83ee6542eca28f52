package record

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/plugin"
)

// setParent accepts a link, or one for each host as in host1:eth0,*:ens3.
func setParent(s *settings, v string) error {
	s.Parent = v
	list, err := plugin.PerHost(v)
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

func setMasquerade(s *settings, v string) error {
	on, err := parseBool(v)
	s.masquerade = strconv.FormatBool(on)
	return err
}

// setParsed returns a setter that stores in a field what parse makes of the option's value.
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
	b, err := strconv.ParseBool(v)
	if err != nil {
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
	for part := range strings.SplitSeq(v, ",") {
		a, err := netip.ParseAddr(strings.TrimSpace(part))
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
		if !slices.Contains(choices, T(v)) {
			texts := make([]string, len(choices))
			for i, c := range choices {
				texts[i] = string(c)
			}
			return notAChoice("a choice", v, texts)
		}
		*field(s) = T(v)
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

// parseVLANs reads at most most VLANs, and sorts them. A plus separates them too, because --network splits at commas.
func parseVLANs(text string, most int) (list []int, err error) {
	for word := range strings.SplitSeq(strings.ReplaceAll(text, "+", ","), ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if list = append(list, n); err != nil || n < 1 || n > 4094 || len(list) > most {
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
