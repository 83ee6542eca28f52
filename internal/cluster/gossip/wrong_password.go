package gossip

import (
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/cluster"
)

const (
	otherPassword = "it has another password, or only one of both has any"
	// samePassword is the remedy for a password mismatch. If SECRET is the same, only `weft secret` can have changed
	// the password.
	samePassword = "set the same SECRET on all hosts; " +
		"if it is the same, pipe the new password into `weft secret add` and `weft secret use` on the host that missed its change"
)

// IsWrongPassword reports whether a warning is about a host with another password.
func IsWrongPassword(t cluster.Warning) bool { return t.Reason == otherPassword }

// logWriter receives memberlist's log, line by line. The log is for debugging, but it is also the only place where
// memberlist reports a wrong password.
type logWriter struct{ g *Gossip }

// Write is part of io.Writer.
func (l logWriter) Write(b []byte) (int, error) {
	line := strings.TrimSpace(string(b))
	if i := strings.Index(line, "["); i > 0 {
		line = line[i:] // drop the timestamp before the log level
	}
	l.g.log.Debug(line)
	host, ok := wrongKeyHost(line)
	if !ok {
		return len(b), nil
	}
	host = cluster.Sanitize(host)
	a, _ := netip.ParseAddr(host) // a host that is not an address yields the zero Addr, which matches no member
	l.g.mu.Lock()
	l.g.warnLocked(cluster.Warning{Peer: host, ID: l.g.at(netip.AddrPortFrom(a, l.g.bind.Port())), Reason: otherPassword, Remedy: samePassword})
	l.g.mu.Unlock()
	if l.g.shouldLog("key " + host) {
		l.g.log.Warnf("host %s has another password than this one, or only one of both has any; nothing is exchanged: %s", host, samePassword)
	}
	return len(b), nil
}

// wrongKeyHost returns the host that a log line of memberlist names, if the line is about a key mismatch.
func wrongKeyHost(line string) (host string, ok bool) {
	for _, sign := range []string{
		"Decrypt packet failed", "no installed keys could decrypt", "but remote state is not encrypted",
		"remote state is encrypted and encryption is not configured",
	} {
		ok = ok || strings.Contains(line, sign)
	}
	if !ok {
		return "", false
	}
	_, rest, found := strings.Cut(line, "from=")
	if !found {
		_, rest, _ = strings.Cut(line, "failed to join ")
	}
	rest, _, _ = strings.Cut(rest, " ")
	if a, err := netip.ParseAddrPort(strings.TrimSuffix(rest, ":")); err == nil {
		return a.Addr().Unmap().String(), true
	}
	return rest, rest != ""
}
