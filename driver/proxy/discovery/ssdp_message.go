package discovery

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// These are the start lines of SSDP messages.
const (
	ssdpSearch   = "M-SEARCH * HTTP/1.1"
	ssdpNotify   = "NOTIFY * HTTP/1.1"
	ssdpResponse = "HTTP/1.1 200 OK"
)

const (
	relayedHeader = "X-WEFT-RELAYED" // the header that marks relayed messages
	maxHeaders    = 40
	maxSSDP       = 2048 // the largest SSDP message, in bytes
	maxDelay      = 5    // the most seconds that a search may give devices to respond
)

// ssdp is a message of SSDP. No two of its headers have the same name.
type ssdp struct {
	kind    string // the message's start line
	headers []header
}

type header struct{ name, value string }

// parseSSDP parses a message. It rejects ambiguous messages, which two receivers could parse differently.
func parseSSDP(b []byte) (m ssdp, ok bool) {
	if len(b) > maxSSDP {
		return m, false
	}
	lines := strings.Split(strings.ReplaceAll(string(b), "\r\n", "\n"), "\n")
	m.kind = strings.ToUpper(strings.TrimSpace(lines[0]))
	if !slices.Contains([]string{ssdpSearch, ssdpNotify, ssdpResponse}, m.kind) {
		return m, false
	}
	for _, line := range lines[1:] {
		if line == "" {
			break
		}
		name, value, found := strings.Cut(line, ":")
		value = strings.Trim(value, " \t")
		if !found || name == "" || m.has(name) || len(m.headers) == maxHeaders ||
			strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' }) ||
			strings.ContainsFunc(value, func(c rune) bool { return c < ' ' }) {
			return m, false
		}
		m.headers = append(m.headers, header{name, value})
	}
	return m, m.target() != "" && (m.kind == ssdpSearch || m.device() != "")
}

func (m ssdp) find(name string) int {
	return slices.IndexFunc(m.headers, func(h header) bool { return strings.EqualFold(h.name, name) })
}

func (m ssdp) has(name string) bool { return m.find(name) >= 0 }

func (m ssdp) get(name string) string {
	if i := m.find(name); i >= 0 {
		return m.headers[i].value
	}
	return ""
}

// target returns what is searched for or announced, in lower case.
func (m ssdp) target() string {
	if m.kind == ssdpNotify {
		return strings.ToLower(m.get("NT"))
	}
	return strings.ToLower(m.get("ST"))
}

// device returns the sender's unique name as written, such as uuid:1234, or "".
func (m ssdp) device() string {
	id, _, _ := strings.Cut(m.get("USN"), "::")
	return id
}

func (m ssdp) leaves() bool {
	return m.kind == ssdpNotify && strings.EqualFold(m.get("NTS"), "ssdp:byebye")
}

// delay returns the seconds for which devices may delay their responses to a search.
func (m ssdp) delay() int {
	mx, _ := strconv.Atoi(m.get("MX")) // an invalid MX header results in the minimum delay
	return min(max(mx, 1), maxDelay)
}

// pack returns the message with the relay's mark.
func (m ssdp) pack() []byte {
	b := []byte(m.kind + "\r\n")
	for _, h := range m.headers {
		switch strings.ToUpper(h.name) {
		case "HOST":
			h.value = ssdpGroup.String()
		case "MX":
			h.value = strconv.Itoa(m.delay())
		}
		b = append(b, h.name+": "+h.value+"\r\n"...)
	}
	return append(b, relayedHeader+": 1\r\n\r\n"...)
}

// searchFor returns a search for one device.
func searchFor(device string) ssdp {
	return ssdp{ssdpSearch, []header{{"HOST", ""}, {"MAN", `"ssdp:discover"`}, {"MX", "1"}, {"ST", device}}}
}

// relays reports whether a message may be relayed at all. Targets without a type are always relayed: ssdp:all, all root
// devices, or a single device.
func (v *view) relays(m ssdp) bool {
	t := m.target()
	switch part := strings.Split(t, ":"); {
	case m.has(relayedHeader):
		return false
	case t == "ssdp:all" || t == "upnp:rootdevice" || part[0] == "uuid":
		return true
	case part[0] == "urn" && len(part) >= 4: // the target is a URN, such as urn:schemas-upnp-org:device:MediaServer:1
		return v.listed(part[3])
	default: // the target has another form, such as roku:ecp
		return v.listed(part[len(part)-1])
	}
}

// plainDevice matches the unique device names that containers may use. A receiver that reads only part of any other
// name could mistake it for the name of a LAN device.
var plainDevice = lazyregexp.New(`^uuid:[\w.-]+$`)

// ssdpOut translates a container's message for the LAN. It reports false if the message must not be relayed.
func (v *view) ssdpOut(m ssdp, from netip.Addr) (ssdp, bool) {
	out := ssdp{kind: m.kind}
	for _, h := range m.headers {
		ok := false
		switch name := strings.ToUpper(h.name); {
		case name == "LOCATION":
			h.value, ok = v.location(h.value, from)
		case name == "AL" || strings.Contains(name, "LOCATION"): // drop headers with alternative locations
		case name == "USN" || name == "NT" || name == "ST":
			ok = !v.reveals(h.value)
		default:
			h.value, ok = v.translate(h.value, from)
		}
		if ok && !v.reveals(h.name) {
			out.headers = append(out.headers, h)
		}
	}
	t := out.target()
	if m.kind == ssdpSearch {
		return out, t != ""
	}
	other := strings.HasPrefix(t, "uuid:") && !strings.EqualFold(t, out.device())
	return out, t != "" && plainDevice().MatchString(out.device()) && !other && (out.has("LOCATION") || out.leaves())
}

// location returns the URL at which the LAN reaches what a container offers at its own address. It also accepts a URL
// with the host's address and a published port of that container.
func (v *view) location(s string, from netip.Addr) (string, bool) {
	u, err := url.Parse(s)
	if err != nil || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return "", false
	}
	at, err := netip.ParseAddrPort(u.Hostname() + ":" + cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
	if err != nil {
		return "", false
	}
	ok := v.leadsTo(at, from)
	if at.Addr() == from {
		at, ok = v.outside(datapath.TCP, at)
	}
	u.Host = at.String()
	return u.String(), ok && !v.reveals(u.String())
}
