package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/weftnet/weft/internal/cluster"
)

func newRing(keys [][]byte) (*memberlist.Keyring, error) {
	if len(keys) == 0 {
		return memberlist.NewKeyring(nil, nil)
	}
	return memberlist.NewKeyring(keys[1:], keys[0])
}

// SetKeys accepts these keys from now on, and no others; the first one encrypts. To change
// the key of a cluster, add the new one on all hosts, then make it the first on all, then
// remove the old one from all. A cluster that started without keys cannot get one this way:
// a host with a key rejects all that have none.
func (g *Gossip) SetKeys(keys [][]byte) error {
	switch had := len(g.ring.GetKeys()); {
	case had == 0 && len(keys) == 0:
		return nil
	case had == 0:
		return errors.New("add key: the host was started without a password; start it with one")
	case len(keys) == 0:
		return errors.New("remove key: it is the last")
	}
	for _, k := range keys {
		if len(k) != cluster.KeyLen {
			return fmt.Errorf("add key: %d bytes, want %d", len(k), cluster.KeyLen)
		}
		if err := g.ring.AddKey(k); err != nil {
			return fmt.Errorf("add key: %w", err)
		}
	}
	if have := g.ring.GetKeys(); !slices.EqualFunc(have[:min(len(have), len(keys))], keys, bytes.Equal) {
		for _, k := range slices.Backward(keys) { // the order is that of use
			if err := g.ring.UseKey(k); err != nil {
				return fmt.Errorf("use key: %w", err)
			}
		}
	}
	// memberlist removes a key by moving the ones behind it while others may read them.
	// These are the last, so nothing moves.
	for _, k := range slices.Backward(g.ring.GetKeys()) {
		if slices.ContainsFunc(keys, func(o []byte) bool { return bytes.Equal(o, k) }) {
			break
		}
		if err := g.ring.RemoveKey(k); err != nil {
			return fmt.Errorf("remove key: %w", err)
		}
	}
	return nil
}

const (
	otherPassword = "it has another password, or only one of both has any"
	// samePassword is what to do. If SECRET is the same, only `weft secret` can have changed the password.
	samePassword = "set the same SECRET on all hosts; if it is the same, run `weft secret add` and `weft secret use` with the new password on the host that missed its change"
)

// logWriter receives memberlist's log, line by line. The log is for debugging, but it is also the only place where
// memberlist reports a wrong password.
type logWriter struct{ g *Gossip }

// Write is part of io.Writer.
func (l logWriter) Write(b []byte) (int, error) {
	line := strings.TrimSpace(string(b))
	if i := strings.Index(line, "["); i > 0 {
		line = line[i:] // the time comes before it
	}
	l.g.log.Debug(line)
	host, ok := wrongKeyHost(line)
	if !ok {
		return len(b), nil
	}
	host = cluster.Sanitize(host)
	a, _ := netip.ParseAddr(host) // if it is no address, it matches no member
	l.g.mu.Lock()
	l.g.noteTrouble(cluster.Trouble{Peer: host, ID: l.g.at(netip.AddrPortFrom(a, l.g.bind.Port())), Reason: otherPassword, Remedy: samePassword})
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
