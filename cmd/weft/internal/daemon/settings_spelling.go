package daemon

import (
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

// maxPeerRange is the number of addresses that one range in PEERS may have.
const maxPeerRange = 256

// normalize rewrites the settings from the spellings that people type to the canonical form. It leaves invalid values
// for check and warnings to report. SECRET and STORE_PASSWORD keep their bytes.
func (s *Settings) normalize() {
	trimmed := []*string{
		&s.instance, &s.join, &s.grace, &s.history, &s.gossipPort, &s.metrics, &s.hostBinding,
		&s.store.CA, &s.store.Cert, &s.store.Key, &s.store.User,
	}
	for _, value := range trimmed {
		*value = strings.TrimSpace(*value)
	}
	for _, value := range []*string{&s.logLevel, &s.logFormat, &s.scope, &s.encrypt, &s.guard, &s.hostFirewall, &s.dnsDefaultRoute} {
		*value = input.Keyword(*value)
	}
	s.pools = strings.Join(input.List(s.pools), ",")
	s.underlay = strings.Join(input.List(s.underlay), ",")
	s.peers = strings.Join(expandPeerRanges(input.List(s.peers)), ",")
	s.store.Endpoints = normalizeStore(s.store.Endpoints)
	for _, value := range []*string{&s.encrypt, &s.hostFirewall, &s.dnsDefaultRoute} {
		if on, ok := input.Bool(*value); ok {
			*value = strconv.FormatBool(on)
		}
	}
	if on, ok := input.Bool(s.guard); ok {
		s.guard = map[bool]string{true: "on", false: "off"}[on]
	}
	if isOff(s.history) {
		s.history = "0"
	}
	if isOff(s.metrics) {
		s.metrics = ""
	}
}

func isOff(text string) bool {
	on, ok := input.Bool(text)
	return ok && !on
}

// expandPeerRanges replaces each address range by its addresses. A malformed or larger range stays as it is.
func expandPeerRanges(entries []string) []string {
	var peers []string
	for _, entry := range entries {
		addresses, err := input.Range(entry)
		if err != nil {
			peers = append(peers, entry)
			continue
		}
		var hosts []string
		for a := addresses.From(); addresses.Contains(a) && len(hosts) <= maxPeerRange; a = a.Next() {
			hosts = append(hosts, a.String())
		}
		if len(hosts) > maxPeerRange {
			hosts = []string{entry}
		}
		peers = append(peers, hosts...)
	}
	return peers
}

// normalizeStore returns STORE as etcd://host1,host2. Each member may repeat the scheme, as for etcdctl.
func normalizeStore(text string) string {
	scheme, list, found := strings.Cut(text, "://")
	if !found {
		return strings.TrimSpace(text)
	}
	scheme = input.Keyword(scheme)
	members := input.List(list)
	for i, member := range members {
		repeated, host, found := strings.Cut(member, "://")
		if found && input.Keyword(repeated) == scheme {
			member = host
		}
		members[i] = strings.TrimSuffix(member, "/")
	}
	return scheme + "://" + strings.Join(members, ",")
}
