package input

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// addressLike matches three or more parts with dots between them: two numbers, then numbers or the placeholders x and *.
// A dash and more of the same may follow. Names with two numbers, such as the version 8.4, do not match.
var addressLike = lazyregexp.New(`^[0-9]+\.[0-9]+\.[0-9xX*][0-9xX*.-]*$`)

// LooksLikeAddress reports whether text is an IP address or a range, or was probably meant as one: 192.168.1,
// 192.168.1.256, 192.168.1.x. Such a text must not be taken for a name.
func LooksLikeAddress(text string) bool {
	text = JoinRanges(strings.TrimSpace(text))
	_, err := netip.ParseAddr(text)
	return err == nil || IsRange(text) || addressLike().MatchString(text)
}

// Address reads an IP address without a zone. The error names the usual mistakes.
func Address(text string) (netip.Addr, error) {
	text = strings.TrimSpace(text)
	address, err := netip.ParseAddr(text)
	if err == nil && address.Zone() == "" {
		return address, nil
	}
	if err := Typography(text); err != nil {
		return netip.Addr{}, err
	}
	return netip.Addr{}, fmt.Errorf("%q is not an IP address; %s", clip(text), addressAdvice(text))
}

// addressAdvice says what to type instead of text, which is not an IP address.
func addressAdvice(text string) string {
	if !addressLike().MatchString(text) {
		return "write it as 192.168.1.20 or fd00::20"
	}
	parts := strings.Split(strings.TrimSuffix(text, "."), ".")
	var numbers []string
	for _, part := range parts {
		if strings.Trim(part, "xX*") == "" {
			break
		}
		number, err := strconv.ParseUint(part, 10, 8)
		if err != nil {
			return "write four numbers from 0 to 255"
		}
		numbers = append(numbers, strconv.FormatUint(number, 10))
	}
	switch {
	case len(parts) > 4:
		return "write four numbers from 0 to 255"
	case len(numbers) < 4:
		network := strings.Join(numbers, ".") + strings.Repeat(".0", 4-len(numbers))
		return fmt.Sprintf("write four numbers, or a subnet as %s/%d", network, 8*len(numbers))
	case strings.HasSuffix(text, "."):
		return "remove the dot at its end"
	}
	return "some programs read a leading zero as octal, so write " + strings.Join(numbers, ".")
}

// IsRange reports whether text is an IP address followed by a dash and a digit. Range may still refuse its end.
func IsRange(text string) bool {
	first, last, found := strings.Cut(text, "-")
	_, err := netip.ParseAddr(strings.TrimSpace(first))
	last = strings.TrimSpace(last)
	if !found || err != nil || last == "" {
		return false
	}
	// A range's end may have letters only for IPv6, so 10.0.0.1-db is a name.
	return strings.Contains(first, ":") || strings.Trim(last, "0123456789.:/") == "" || strings.Contains(last, ":")
}

// Range reads an address range as routers show it: 192.168.1.200-192.168.1.220, or 192.168.1.200-220 with only the last
// number of its end. IPv6 works alike, with the last group: fd00::100-1ff. Both ends belong to the range.
func Range(text string) (netipx.IPRange, error) {
	text = strings.TrimSpace(text)
	if err := Typography(text); err != nil {
		return netipx.IPRange{}, err
	}
	firstText, lastText, found := strings.Cut(text, "-")
	if !found {
		return netipx.IPRange{}, fmt.Errorf("%q is not a range; write it as 192.168.1.200-192.168.1.220", clip(text))
	}
	first, err := Address(firstText)
	if err != nil {
		return netipx.IPRange{}, fmt.Errorf("range %q: %w", clip(text), err)
	}
	last, err := Address(completeEnd(first, strings.TrimSpace(lastText)))
	if err != nil {
		return netipx.IPRange{}, fmt.Errorf("range %q: %w", clip(text), err)
	}
	switch {
	case first.Is4In6() || last.Is4In6() || first.Is4() != last.Is4():
		return netipx.IPRange{}, fmt.Errorf("range %q mixes IPv4 and IPv6; write two addresses of one family", clip(text))
	case last.Less(first):
		return netipx.IPRange{}, fmt.Errorf("range %q ends before it begins; write %s-%s", clip(text), last, first)
	}
	return netipx.IPRangeFrom(first, last), nil
}

// completeEnd returns the full end address of a range whose end is given only by its last number.
func completeEnd(first netip.Addr, end string) string {
	if strings.ContainsAny(end, ".:") {
		return end
	}
	start := first.StringExpanded()
	return start[:strings.LastIndexAny(start, ".:")+1] + end
}

// Subnets reads an address, a subnet or a range, and returns the subnets that cover exactly these addresses.
func Subnets(text string) ([]netip.Prefix, error) {
	text = strings.TrimSpace(text)
	if IsRange(text) {
		addresses, err := Range(text)
		return addresses.Prefixes(), err
	}
	subnet, err := netip.ParsePrefix(text)
	if address, addressErr := Address(text); addressErr == nil {
		subnet, err = netip.PrefixFrom(address, address.BitLen()), nil
	} else if LooksLikeAddress(text) {
		return nil, addressErr
	}
	switch {
	case err != nil || subnet.Addr().Is4In6():
		return nil, notASubnet(text)
	case subnet != subnet.Masked():
		return nil, fmt.Errorf("%s has bits outside its mask; write %s for the subnet, or %s for one address", subnet, subnet.Masked(), subnet.Addr())
	}
	return []netip.Prefix{subnet}, nil
}

func notASubnet(text string) error {
	if err := Typography(text); err != nil {
		return err
	}
	address, maskText, _ := strings.Cut(text, "/")
	mask, err := netip.ParseAddr(maskText)
	if err == nil && mask.Is4() {
		length, bits := net.IPMask(mask.AsSlice()).Size()
		if bits > 0 {
			return fmt.Errorf("%q has a netmask; write its length, as %s/%d", clip(text), clip(address), length)
		}
	}
	return fmt.Errorf("%q is not a subnet; write it as 192.168.1.0/24", clip(text))
}

// MAC reads a MAC address of six bytes, with colons, dashes, Cisco's dots or no separators. Leading zeros may be missing,
// as in the output of BSD and macOS: 2:42:c0:a8:1:14.
func MAC(text string) (net.HardwareAddr, error) {
	text = strings.TrimSpace(text)
	groups := strings.Split(text, ":")
	for i, group := range groups {
		if len(group) == 1 {
			groups[i] = "0" + group
		}
	}
	mac, err := net.ParseMAC(strings.Join(groups, ":"))
	if err == nil && len(mac) == 6 {
		return mac, nil
	}
	if err := Typography(text); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("%q is not a MAC address; write it as 02:42:c0:a8:01:14", clip(text))
}
