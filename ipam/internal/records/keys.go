package records

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/ipam/space"
)

// These are the key prefixes. The key of an address does not start with the key of its pool.
const (
	poolKeys    = "ipam/pool/"
	addressKeys = "ipam/addr/"
	nameKeys    = "ipam/name/"
	ulaKey      = "ipam/ula"
)

// under returns the prefix of the keys of a pool's addresses or names.
func under(prefix string, k space.Pool) string { return prefix + k.String() + "/" }

// AddressKey returns the key of the record of an address.
func AddressKey(k space.Pool, a netip.Addr) string { return under(addressKeys, k) + a.String() }

// parseKey returns the pool of a record, and the rest of its key.
func parseKey(prefix, key string) (space.Pool, string, error) {
	at := strings.LastIndexByte(key, '/')
	id, err := space.Parse(strings.TrimPrefix(key[:max(at, len(prefix))], prefix))
	if err != nil || id.Sub.IsValid() {
		return space.Pool{}, "", fmt.Errorf("record %s: not part of a pool", key)
	}
	return id.Pool, key[at+1:], nil
}

// parseAddressKey parses a key that AddressKey returns.
func parseAddressKey(key string) (k space.Pool, a netip.Addr, err error) {
	k, of, err := parseKey(addressKeys, key)
	if err != nil {
		return k, a, err
	}
	if a, err = netip.ParseAddr(of); err != nil || !k.Prefix.Contains(a) || AddressKey(k, a) != key {
		return k, a, fmt.Errorf("record %s: not an address in the pool", key)
	}
	return k, a, nil
}

// KeyPrefixes returns the prefixes of the keys of pools, addresses and names.
func KeyPrefixes() []string { return []string{poolKeys, addressKeys, nameKeys} }

// IdentityKeys returns the key of this host's ULA prefix.
func IdentityKeys() []string { return []string{ulaKey} }
