package overlay

import "github.com/weftnet/weft/internal/store"

// BackupKeys returns the key prefixes of the records that a new installation needs. It omits keys and passwords. Without
// the advertisements of other hosts, those would be unreachable until they advertise again.
func BackupKeys() store.BackupKeys {
	return store.BackupKeys{
		Identity:   []string{selfKey},
		Persistent: []string{vpnKey},
		PerBoot:    []string{advertisementsKey, servicesKey},
	}
}
