package ipam

import (
	"slices"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/dhcpclients"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/internal/prefetch"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/internal/savedbindings"
	"github.com/weftnet/weft/ipam/leases"
)

// BackupKeys returns the key prefixes of the records that a new installation needs. It omits the history, and the
// blocks of divided spaces, which other hosts may have taken over meanwhile.
func BackupKeys() store.BackupKeys {
	return store.BackupKeys{
		Identity: slices.Concat(records.IdentityKeys(), leases.IdentityKeys()),
		Persistent: slices.Concat(
			[]string{shutdownKey, staticKeys, chosenMACKeys, displacedKeys},
			records.KeyPrefixes(),
			savedbindings.KeyPrefixes(),
			pins.KeyPrefixes(),
			leases.KeyPrefixes(),
			dhcpclients.KeyPrefixes(),
			prefetch.KeyPrefixes(),
			etcdclaims.KeyPrefixes(),
		),
	}
}
