package doctor

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// urls matches URLs up to the end of the line: a password may have any character in it, and JSON and
// logs escape some.
var urls = lazyregexp.New(`://.*`)

// redactURL removes user and password from a URL. If a message has truncated the URL, everything from the scheme to
// the last quote may be a password, and is removed.
func redactURL(url []byte) []byte {
	if i := bytes.LastIndexByte(url, '@'); i >= 0 {
		return append([]byte("://(hidden)"), url[i:]...)
	}
	out, quote := make([]byte, 0, len(url)), bytes.LastIndexByte(url, '"')
	for at, next := 0, 0; at < len(url); at = next {
		next = len(url)
		if i := bytes.Index(url[at+len("://"):], []byte("://")); i >= 0 {
			next = at + len("://") + i
		}
		if isTruncatedURL(url[at+len("://") : next]) {
			out = append(out, "://(hidden)"...)
			if quote > at {
				out = append(out, url[quote:]...)
			}
			break
		}
		out = append(out, url[at:next]...)
	}
	return out
}

// isTruncatedURL reports whether a URL without its scheme has anything but a port after a colon.
func isTruncatedURL(url []byte) bool {
	if i := bytes.IndexAny(url, "/ "); i >= 0 {
		url = url[:i]
	}
	for h := range bytes.SplitSeq(url, []byte(",")) {
		h = bytes.TrimRight(h, `"\:;.)`) // strip punctuation of the surrounding text
		if i := bytes.LastIndexByte(h, ':'); i >= 0 && h[0] != '[' && len(bytes.Trim(h[i+1:], "0123456789")) > 0 {
			return true
		}
	}
	return false
}

// addressPattern matches anything that may be an address, interface names that contain a MAC address, and DUIDs, which
// may contain one or be derived from one.
var addressPattern = lazyregexp.New(`\b(?:en|ib|sl|wl|ww)x[0-9a-f]{12}|DUID": ?"[^"]*|DUID [0-9a-f]+|\b0004[0-9a-f]{32}\b|` +
	`\b[0-9A-Fa-f]{1,3}(?:-[0-9A-Fa-f]{1,3}){3,5}\b|(?:\b[0-9A-Fa-f]+|[0-9]+)?[:.][0-9A-Fa-f:.]*(?:[0-9A-Fa-f]|::)`)

// embeddedAddressPattern matches addresses that have other text around them, such as 203.0.113.5.dyn.example.com.
var embeddedAddressPattern = lazyregexp.New(`(?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}|(?:[0-9]{1,3}\.){3}[0-9]{1,3}`)

// Mask replaces MAC addresses, public addresses and addresses that contain a MAC address. An address gets the same
// replacement in all files, so that the files can still be correlated.
func Mask(files []File) {
	m := masks{}
	for i, f := range files {
		files[i].Text = addressPattern().ReplaceAllFunc(f.Text, func(b []byte) []byte {
			if s, ok := m.masked(string(b)); ok {
				return []byte(s)
			}
			return embeddedAddressPattern().ReplaceAllFunc(b, func(b []byte) []byte {
				s, _ := m.masked(string(b))
				return []byte(s)
			})
		})
	}
}

// masks maps each original value to its replacement.
type masks map[string]string

func (m masks) replacement(kind, what string) string {
	if m[what] == "" {
		m[what] = fmt.Sprintf("%s-%d", kind, len(m)+1)
	}
	return m[what]
}

// masked returns s with identifying data replaced. It reports false if s is neither an address nor a name that
// contains one.
func (m masks) masked(s string) (string, bool) {
	if name, id, ok := strings.Cut(s, "DUID"); ok && name == "" {
		i := strings.LastIndexAny(id, `" `) + 1
		return "DUID" + id[:i] + m.replacement("duid", id[i:]), true
	}
	if _, err := dhcp.ParseDUID(s); err == nil {
		return m.replacement("duid", s), true
	}
	if len(s) == len("enx525400abcdef") && s[2] == 'x' {
		return m.replacement("interface", s), true
	}
	before := ""
	if s[0] == ':' && !strings.HasPrefix(s, "::") { // the colon belongs to the preceding word
		before, s = ":", s[1:]
	}
	port := ""
	if ap, err := netip.ParseAddrPort(s); err == nil {
		s, port = ap.Addr().String(), fmt.Sprintf(":%d", ap.Port())
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		a, err = netip.ParseAddr(strings.ReplaceAll(s, "-", ".")) // host names write addresses with dashes
	}
	if err == nil {
		if isIdentifyingAddr(a) {
			s = m.replacement("address", a.String())
		}
		return before + s + port, true
	}
	priority, mac := bridgeID(s)
	hw, err := net.ParseMAC(mac)
	if err == nil && isIdentifyingMAC(hw) {
		return before + priority + m.replacement("mac", hw.String()), true
	}
	return before + s, err == nil
}

// isIdentifyingMAC reports whether a MAC address identifies an interface: it is unicast, or a solicited-node
// multicast address.
func isIdentifyingMAC(hw net.HardwareAddr) bool {
	group := hw[0]&1 != 0 && !bytes.HasPrefix(hw, []byte{0x33, 0x33, 0xff})
	return !group && !bytes.Equal(hw, make([]byte, len(hw)))
}

// bridgeID splits a bridge ID, such as 8000.2:42:0:ab:cd:ef, into its priority with the dot and its MAC address. If s
// is not a bridge ID, it returns s as mac.
func bridgeID(s string) (priority, mac string) {
	before, after, ok := strings.Cut(s, ".")
	groups := strings.Split(after, ":")
	if !ok || len(groups) != 6 {
		return "", s
	}
	for i, g := range groups {
		if len(g) == 1 {
			groups[i] = "0" + g
		}
	}
	return before + ".", strings.Join(groups, ":")
}

// cgnatRange is the range of carrier-grade NAT (RFC 6598).
var cgnatRange = netip.MustParsePrefix("100.64.0.0/10")

// isIdentifyingAddr reports whether an address reveals a host's location or identity: it is public, or derived from
// a MAC address.
func isIdentifyingAddr(a netip.Addr) bool {
	b := a.As16()
	if a.Is6() && (binary.BigEndian.Uint16(b[11:]) == 0xfffe || a.IsLinkLocalMulticast() && binary.BigEndian.Uint16(b[11:]) == 0x01ff) {
		return true
	}
	return a.IsGlobalUnicast() && !a.IsPrivate() && !cgnatRange.Contains(a)
}
