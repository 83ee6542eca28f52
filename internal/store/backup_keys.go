package store

// BackupKeys has the key prefixes of the records that a component needs in the backup for a new installation.
type BackupKeys struct {
	// Identity selects what identifies this host to others. It is kept even if the backup is too large or outdated.
	Identity []string
	// Persistent selects the other records that survive a reboot.
	Persistent []string
	// PerBoot selects records of the store that ends with the boot.
	PerBoot []string
}
