package portreader

import (
	"encoding/hex"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/safefile"
)

// ufw-docker knows its rules by their comments. Its reload deletes those whose container has no port in docker inspect.
//
// Upstream: ufw-docker 251123: ufw-docker, ufw-docker--reload.

var (
	// routeTuple matches how ufw saves a rule of `ufw route allow`. Its groups are the protocol, the port, the address
	// and the comment, which is hexadecimal.
	routeTuple = lazyregexp.New(`(?m)^### tuple ### route:allow (tcp|udp) (\d+) (\S+) any \S+ in comment=([0-9a-f]+)$`)
	// ufwDockerComment matches the comment of ufw-docker. Its group is the container's name.
	ufwDockerComment = lazyregexp.New(`^allow ([\w.-]+)(/v6)?( \d+/(tcp|udp))?( [\w.-]+)?$`)
)

// UFWDockerRule is a rule that `ufw-docker allow` has added.
type UFWDockerRule struct {
	Container, Protocol, Port string
	Address                   netip.Addr
}

// ReadUFWDockerRules returns the rules of ufw-docker. The kernel's rules lack the comments, so it reads ufw's files.
func ReadUFWDockerRules() (rules []UFWDockerRule) {
	for _, path := range []string{"/etc/ufw/user.rules", "/etc/ufw/user6.rules"} {
		text, _ := safefile.ReadRegular(path, input.MaxDataSize) // Without the file, ufw has no rules.
		rules = append(rules, parseUFWDockerRules(string(text))...)
	}
	return rules
}

func parseUFWDockerRules(text string) (rules []UFWDockerRule) {
	for _, tuple := range routeTuple().FindAllStringSubmatch(text, -1) {
		comment, _ := hex.DecodeString(tuple[4]) // Whatever is decoded must match.
		owner := ufwDockerComment().FindStringSubmatch(strings.TrimSpace(string(comment)))
		address, err := netip.ParseAddr(tuple[3])
		if owner != nil && err == nil {
			rules = append(rules, UFWDockerRule{Container: owner[1], Protocol: tuple[1], Port: tuple[2], Address: address})
		}
	}
	return rules
}
