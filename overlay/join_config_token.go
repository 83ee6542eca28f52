package overlay

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/input"
)

// JoinConfig says how a host finds the cluster and authenticates.
type JoinConfig struct {
	// Keys encrypt and authenticate messages. The first key encrypts the messages that this host sends.
	Keys [][]byte
	// Peers lists other hosts, each as host[:port].
	Peers []string

	keyPending bool // whether Keys is empty only because the key is still being derived
}

// HasKey reports whether there is a key, or will be one once it is derived from the password.
func (j JoinConfig) HasKey() bool { return len(j.Keys) > 0 || j.keyPending }

// updater is a Transport whose peers and keys can be changed while it runs.
type updater interface {
	AddPeers(addrs ...string)
	SetKeys(keys [][]byte) error
}

func (j JoinConfig) has(key []byte) bool {
	return slices.ContainsFunc(j.Keys, func(k []byte) bool { return slices.Equal(k, key) })
}

// with returns a copy of j, extended by the keys and peers of o that j lacks.
func (j JoinConfig) with(o JoinConfig) JoinConfig {
	j.Keys, j.Peers = slices.Clone(j.Keys), slices.Clone(j.Peers)
	for _, k := range o.Keys {
		if !j.has(k) {
			j.Keys = append(j.Keys, k)
		}
	}
	for _, p := range o.Peers {
		if !slices.Contains(j.Peers, p) {
			j.Peers = append(j.Peers, p)
		}
	}
	return j
}

// withLatest puts the keys and peers of latest first, because a host may have left one swarm for another. It drops the
// oldest ones beyond the limits.
func (j JoinConfig) withLatest(latest JoinConfig) JoinConfig {
	all := latest.with(j)
	all.Keys = all.Keys[:min(len(all.Keys), maxKeys)]
	all.Peers = all.Peers[:min(len(all.Peers), maxSwarmPeers)]
	return all
}

// These constants limit the peers and keys that a swarm distributes to its nodes. One reachable peer is enough, and
// passwords change one at a time.
const (
	maxSwarmPeers = 32
	maxKeys       = 3
)

// String returns the form that a swarm passes on to its nodes: KEY[,KEY]@PEER[,PEER], the
// keys in hex.
func (j JoinConfig) String() string {
	keys := make([]string, len(j.Keys))
	for i, k := range j.Keys {
		keys[i] = hex.EncodeToString(k)
	}
	return strings.Join(keys, ",") + "@" + strings.Join(j.Peers, ",")
}

// ParseJoinConfig parses the result of String.
func ParseJoinConfig(s string) (j JoinConfig, err error) {
	keys, peers, ok := strings.Cut(s, "@")
	if !ok || len(s) > 4096 {
		return j, fmt.Errorf("join %.40q: not of the form KEYS@PEERS", s)
	}
	for text := range strings.SplitSeq(keys, ",") {
		if text == "" {
			continue
		}
		k, err := hex.DecodeString(text)
		if err != nil || len(k) != cluster.KeyLen {
			return JoinConfig{}, fmt.Errorf("join the cluster: a key is not %d bytes in hex", cluster.KeyLen)
		}
		if len(j.Keys) == maxKeys {
			return JoinConfig{}, fmt.Errorf("join the cluster: more than %d keys", maxKeys)
		}
		j.Keys = append(j.Keys, k)
	}
	j.Peers, err = ParsePeers(peers)
	return j, err
}

// ParsePeers parses the setting PEERS: host[:port], separated by commas or lines.
func ParsePeers(s string) (peers []string, err error) {
	for _, p := range input.List(s) {
		host := p
		if _, err := netip.ParseAddr(p); err != nil && strings.Contains(p, ":") {
			h, port, err := net.SplitHostPort(p)
			if err != nil || port == "" || strings.Trim(port, "0123456789") != "" {
				return nil, fmt.Errorf("peer %q: not a host; write HOST or HOST:PORT", p)
			}
			host = h
		}
		if host == "" || strings.ContainsAny(host, " /@") {
			return nil, fmt.Errorf("peer %q: not a host; write HOST or HOST:PORT, with commas between hosts", p)
		}
		peers = append(peers, p)
	}
	return peers, nil
}

// maxTokenPeers limits the peers in a join token. One reachable peer is enough to join.
const maxTokenPeers = 4

// Token returns the join token for the setting JOIN of another host. If this host has no cluster key yet, Token
// generates one. The token names this host, and others that are reachable now. port is the gossip port.
func (c *Cluster) Token(ctx context.Context, port uint16) (string, error) {
	list, all, _, err := c.underlays(ctx)
	if err != nil {
		return "", fmt.Errorf("find the underlay: %w", err)
	}
	var keys [][]byte
	err = c.updateJoin(ctx, func(j JoinConfig) (JoinConfig, error) {
		if len(j.Keys) > 0 {
			keys = j.Keys[:1]
			return j, nil
		}
		if len(j.Peers) > 0 {
			return j, errors.New("this host has PEERS without a SECRET; set one SECRET on all hosts first")
		}
		keys = [][]byte{newKey(cluster.KeyLen)}
		j.Keys = keys
		return j, nil
	})
	if err != nil {
		return "", err
	}
	var live []string
	if m := c.membership(); m != nil {
		live = m.LivePeers()
	}
	var peers []string
	for _, a := range append([]netip.Addr{list[0].Addr}, addrsOf(all)...) { // the joining host may reach only one of this host's addresses
		if p := netip.AddrPortFrom(a, port).String(); !slices.Contains(peers, p) {
			peers = append(peers, p)
		}
	}
	for _, p := range live {
		if len(peers) < maxTokenPeers && !slices.Contains(peers, p) {
			peers = append(peers, p)
		}
	}
	return JoinConfig{Keys: keys, Peers: peers}.String(), nil
}
