package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/web"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/logs"
)

// warnings returns a line for each wrong setting that does not stop the plugin, with the fallback that applies. A
// setting belongs here only if its fallback allows no more traffic, deletes nothing, and changes neither the host's
// identity nor its cluster. All other settings belong in check.
func (s Settings) warnings() []string {
	var lines []string
	s.eachWarning(func(problem, instead string) { lines = append(lines, fmt.Sprintf("%s (%s)", problem, instead)) })
	return append(lines, s.ignoredLines...)
}

// eachWarning reports each wrong setting that does not stop the plugin, and its fallback.
func (s Settings) eachWarning(report func(problem, instead string)) {
	note := func(name, value string, err error, instead string) {
		if err != nil {
			report(describeSetting(name, value, err), instead)
		}
	}
	_, poolsErr := s.poolRanges()
	_, graceErr := s.graceTime()
	_, historyErr := s.historyTime()
	note("LOG_LEVEL", s.logLevel, s.checkLogLevel(), "using info")
	note("LOG_FORMAT", s.logFormat, s.checkLogFormat(), "using plain")
	note("POOLS", s.pools, poolsErr, "using the default ranges")
	note("GRACE", s.grace, graceErr, "using 10m")
	note("HISTORY", s.history, historyErr, "no history expires")
	note("FORWARD_GUARD", s.guard, s.checkGuard(), "using on")
	note("DNS_DEFAULT_ROUTE", s.dnsDefaultRoute, s.checkDNSDefaultRoute(), "using false")
	note("METRICS", s.metrics, s.checkMetrics(), "there are no metrics")
	note("STORE", "", s.checkSettingsWithoutStore(), "etcd is not used")
	note("PEERS", s.peers, checkMistypedAddresses(s.peers), "taken for a host's name")
	note("UNDERLAY", s.underlay, checkMistypedAddresses(s.underlay), "taken for an interface's name")
}

var trailingComment = lazyregexp.New(`[\s,]#`)

// describeSetting returns the line that reports err for a setting. If the value shows a more exact cause, such as
// quotes, the line names that cause instead.
func describeSetting(name, value string, err error) string {
	switch {
	case trailingComment().MatchString(value):
		err = errors.New("the comment is part of the value; put it on a line of its own")
	case strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'"):
		err = errors.New("the quotes are part of the value; remove them")
	}
	return fmt.Sprintf("%s=%.60q: %v", name, value, cmp.Or(input.Typography(value), err))
}

func (s Settings) checkLogLevel() error {
	if _, err := logrus.ParseLevel(s.logLevel); s.logLevel != "" && err != nil {
		return errors.New("choose from trace, debug, info, warn, error")
	}
	return nil
}

func (s Settings) checkLogFormat() error {
	if s.logFormat != "" && !slices.Contains(logs.Formats, s.logFormat) {
		return fmt.Errorf("choose from %s", strings.Join(logs.Formats, ", "))
	}
	return nil
}

func (s Settings) checkGuard() error {
	if s.guard != "" && s.guard != "on" && s.guard != "off" {
		return errors.New("choose on or off")
	}
	return nil
}

func (s Settings) checkDNSDefaultRoute() error {
	if _, ok := input.Bool(s.dnsDefaultRoute); s.dnsDefaultRoute != "" && !ok {
		return errors.New("choose true or false")
	}
	return nil
}

func (s Settings) checkMetrics() error {
	if s.metrics == "" {
		return nil
	}
	_, err := web.Address(s.metrics)
	return err
}

// checkSettingsWithoutStore returns an error if there are settings for a store, but no store.
func (s Settings) checkSettingsWithoutStore() error {
	if s.store.Endpoints != "" || s.store.CA+s.store.Cert+s.store.Key+s.store.User+s.store.Password == "" {
		return nil
	}
	return errors.New("STORE_… is set, but no store; write etcd://host:2379, or remove STORE_…")
}

// checkMistypedAddresses returns an error if an entry in a list of names and addresses is probably neither. This is
// only a warning, because the other entries may be enough for the cluster.
func checkMistypedAddresses(list string) error {
	for _, entry := range input.List(list) {
		host, _, err := net.SplitHostPort(entry)
		if err != nil {
			host = entry
		}
		if _, err := netip.ParseAddr(host); err == nil {
			continue
		}
		switch {
		case strings.ContainsAny(host, ";\t\"'#"):
			return fmt.Errorf("%q is not a name; write names or addresses with commas between them", host)
		case input.IsRange(host):
			_, err := input.Range(host)
			return cmp.Or(err, fmt.Errorf("write the addresses one by one; only PEERS takes a range, of at most %d and without a port", maxPeerRange))
		case input.LooksLikeAddress(host):
			return fmt.Errorf("%q is not an IP address; write four numbers from 0 to 255, without leading zeros", host)
		}
	}
	return input.Typography(list)
}
