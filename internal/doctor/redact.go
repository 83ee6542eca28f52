package doctor

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
)

// urls matches URLs up to the end of the line: a password may have any character in it, and JSON and
// logs escape some.
var urls = regexp.MustCompile(`://.*`)

// hidden removes user and password from a URL, which belong into settings of their own. If a message
// has cut the URL short, everything after the scheme may be a password, up to the last quote.
func hidden(url []byte) []byte {
	if i := bytes.LastIndexByte(url, '@'); i >= 0 {
		return append([]byte("://(hidden)"), url[i:]...)
	}
	out, quote := make([]byte, 0, len(url)), bytes.LastIndexByte(url, '"')
	for at, next := 0, 0; at < len(url); at = next {
		next = len(url)
		if i := bytes.Index(url[at+len("://"):], []byte("://")); i >= 0 {
			next = at + len("://") + i
		}
		if cutShort(url[at+len("://") : next]) {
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

// cutShort reports whether a URL without its scheme has something else than a port after a colon.
func cutShort(url []byte) bool {
	if i := bytes.IndexAny(url, "/ "); i >= 0 {
		url = url[:i]
	}
	for h := range bytes.SplitSeq(url, []byte(",")) {
		h = bytes.TrimRight(h, `"\:;.)`) // from the text around it
		if i := bytes.LastIndexByte(h, ':'); i >= 0 && h[0] != '[' && len(bytes.Trim(h[i+1:], "0123456789")) > 0 {
			return true
		}
	}
	return false
}

// numbers matches everything that may be an address, names of interfaces that contain one, and the
// IDs of DHCPv6 servers, which do as well.
var numbers = regexp.MustCompile(`\b(?:en|ib|sl|wl|ww)x[0-9a-f]{12}|DUID": ?"[^"]*|DUID [0-9a-f]+|` +
	`\b[0-9A-Fa-f]{1,3}(?:-[0-9A-Fa-f]{1,3}){3,5}\b|(?:\b[0-9A-Fa-f]+|[0-9]+)?[:.][0-9A-Fa-f:.]*(?:[0-9A-Fa-f]|::)`)

// within matches addresses that have other text around them, such as 203.0.113.5.dyn.example.com.
var within = regexp.MustCompile(`(?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}|(?:[0-9]{1,3}\.){3}[0-9]{1,3}`)

// Mask replaces MAC addresses, public addresses and addresses that contain a MAC address. Each has the
// same replacement in all files, so that they still fit together.
func Mask(files []File) {
	m := masks{}
	for i, f := range files {
		files[i].Text = numbers.ReplaceAllFunc(f.Text, func(b []byte) []byte {
			if s, ok := m.masked(string(b)); ok {
				return []byte(s)
			}
			return within.ReplaceAllFunc(b, func(b []byte) []byte {
				s, _ := m.masked(string(b))
				return []byte(s)
			})
		})
	}
}

// masks has the replacements.
type masks map[string]string

func (m masks) of(kind, what string) string {
	if m[what] == "" {
		m[what] = fmt.Sprintf("%s-%d", kind, len(m)+1)
	}
	return m[what]
}

// masked returns s as it may be published. It reports false if s is neither an address nor a name.
func (m masks) masked(s string) (string, bool) {
	if name, id, ok := strings.Cut(s, "DUID"); ok && name == "" {
		i := strings.LastIndexAny(id, `" `) + 1
		return "DUID" + id[:i] + m.of("duid", id[i:]), true
	}
	if len(s) == len("enx525400abcdef") && s[2] == 'x' {
		return m.of("interface", s), true
	}
	before := ""
	if s[0] == ':' && !strings.HasPrefix(s, "::") { // it ends a word
		before, s = ":", s[1:]
	}
	port := ""
	if ap, err := netip.ParseAddrPort(s); err == nil {
		s, port = ap.Addr().String(), fmt.Sprintf(":%d", ap.Port())
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		a, err = netip.ParseAddr(strings.ReplaceAll(s, "-", ".")) // as in names of hosts
	}
	if err == nil {
		if telling(a) {
			s = m.of("address", a.String())
		}
		return before + s + port, true
	}
	priority, mac := bridgeID(s)
	hw, err := net.ParseMAC(mac)
	if err == nil && identifies(hw) {
		return before + priority + m.of("mac", hw.String()), true
	}
	return before + s, err == nil
}

// identifies reports whether a MAC address belongs to one interface, or to a group that is named after
// one: that of IPv6 neighbor discovery.
func identifies(hw net.HardwareAddr) bool {
	group := hw[0]&1 != 0 && !bytes.HasPrefix(hw, []byte{0x33, 0x33, 0xff})
	return !group && !bytes.Equal(hw, make([]byte, len(hw)))
}

// bridgeID splits the ID of a bridge, such as 8000.2:42:0:ab:cd:ef, into its priority with the dot
// and its MAC address. If s is none, it returns s.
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

// shared is the range of providers' address translation (RFC 6598).
var shared = netip.MustParsePrefix("100.64.0.0/10")

// telling reports whether an address says where its host is, or which: it is public, or made from a
// MAC address.
func telling(a netip.Addr) bool {
	b := a.As16()
	if a.Is6() && (binary.BigEndian.Uint16(b[11:]) == 0xfffe || a.IsLinkLocalMulticast() && binary.BigEndian.Uint16(b[11:]) == 0x01ff) {
		return true
	}
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a)
}
