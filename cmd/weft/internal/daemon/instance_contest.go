package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/supervise"
)

// Of two plugins with the same instance name, only one can hold the instance lock. The plugin with the records gets the
// lock, whichever starts first: it requests that the other plugin release the lock.

const (
	// duplicateKey is the key of a record that marks an empty state as a duplicate: another plugin with records held
	// the instance lock. Such a state is not a reinstallation of that plugin, and must not restore its backup.
	duplicateKey = "host/duplicate"
	// returnedSuffix is appended to the name of a database that is set aside because it is a copy of another plugin's
	// records.
	returnedSuffix = ".returned"

	// yieldTimeout is how long a plugin waits for another plugin to release the instance lock.
	yieldTimeout = 30 * time.Second
	// yieldPause is how long a plugin that has released the instance lock waits before it tries to acquire the lock
	// again.
	yieldPause = time.Second
	// lockRetryInterval is the pause between attempts to acquire the instance lock while another plugin is releasing
	// it.
	lockRetryInterval = 20 * time.Millisecond
)

// errLockYielded stops a daemon whose instance lock is requested by a plugin with higher priority.
var errLockYielded = errors.New("another plugin with the same instance name has the records, and takes over")

// LockClaim holds the facts that decide which plugin gets the instance lock. Plugins of other releases read it from the
// lock, as JSON.
type LockClaim struct {
	Records bool   `json:",omitempty"` // Records is true if the plugin has a network or a pool.
	Host    string `json:",omitempty"` // Host is the host's ID, which a backup includes.
	Copies  int    `json:",omitempty"` // Copies counts the backups between the original records and this plugin's: see copiesKey.
}

func readClaim(ctx context.Context, db *store.Bolt) (c LockClaim, err error) {
	if c.Records, err = hasRecords(ctx, db); err != nil {
		return c, err
	}
	if c.Host, err = optionalValue(ctx, db, hostIDKey); err != nil {
		return c, err
	}
	c.Copies, err = readCopies(ctx, db)
	return c, err
}

// isCopyOf reports whether c has only records that it restored from the backup of the other plugin.
func (c LockClaim) isCopyOf(other LockClaim) bool {
	return c.Host == other.Host && c.Copies > other.Copies
}

// beats reports whether c has priority over other for the instance lock.
func (c LockClaim) beats(other LockClaim) bool {
	return c.Records && (!other.Records || other.isCopyOf(c))
}

// lockInstance opens weft.db and gets the instance's lock. yieldLock is called if another plugin claims the lock later.
func (p *components) lockInstance(ctx context.Context, s Settings, boot string, yieldLock func(), log *logrus.Logger) (err error) {
	if err := os.MkdirAll(s.state, 0o700); err != nil {
		return fmt.Errorf("create the state directory: %w", err)
	}
	if p.weft, err = store.Open(filepath.Join(s.state, "weft.db"), store.Options{}); err != nil {
		return err
	}
	own, err := readClaim(ctx, p.weft)
	if err != nil {
		return err
	}
	holder := kernel.Holder{About: describePlugin(s), Claim: currentClaim(ctx, p.weft, own), GiveWay: yieldLock}
	asked := false
	for deadline := time.Now().Add(yieldTimeout); ; {
		p.lock, err = kernel.AcquireAs(ctx, log, s.instance, holder)
		var held *kernel.HeldError
		if !errors.As(err, &held) {
			break
		}
		var other LockClaim
		known := json.Unmarshal(held.Claim, &other) == nil // The holder may send no claim, as when it is exiting.
		switch {
		case known && own.beats(other):
			kernel.RequestLockRelease(ctx, s.instance)
			asked = true
		case known && other.Records:
			return p.leaveInstance(ctx, s, own, other, held, log)
		case known || !asked:
			return alreadyRunning(held, own)
		}
		if time.Now().After(deadline) || !supervise.Sleep(ctx, lockRetryInterval) {
			return alreadyRunning(held, own)
		}
	}
	if err != nil || own.Records {
		return err
	}
	return checkNotDuplicate(ctx, p.weft, s.instance, boot, log)
}

// describePlugin identifies this process for a user. It uses the ID of a managed plugin, because all managed plugins
// have the same paths.
func describePlugin(s Settings) string {
	if id := managedPluginID(s.state); id != "" {
		return fmt.Sprintf("ID %.12s in docker plugin ls", id)
	}
	return fmt.Sprintf("socket %s, state %s", s.socket, s.state)
}

// currentClaim returns a function that reads the claim from db and encodes it. Once db is closed, the function returns
// the last claim.
func currentClaim(ctx context.Context, db *store.Bolt, last LockClaim) func() []byte {
	ctx = context.WithoutCancel(ctx) // The lock is still held during the shutdown.
	return func() []byte {
		if c, err := readClaim(ctx, db); err == nil {
			last = c
		}
		text, _ := json.Marshal(last) // A claim has only plain values, so Marshal cannot fail.
		return text
	}
}

// alreadyRunning adds advice to the error about a lock holder that has no records or sends no claim.
func alreadyRunning(held error, own LockClaim) error {
	if own.Records {
		return fmt.Errorf("%w; this plugin has networks, so stop that one, or give that one another name with INSTANCE=NAME", held)
	}
	return fmt.Errorf("%w; stop that one, or give this one another name with INSTANCE=NAME", held)
}

// leaveInstance gives up the instance name in favor of another plugin that has records, and returns an error that tells
// the user so.
func (p *components) leaveInstance(ctx context.Context, s Settings, own, other LockClaim, held error, log logrus.FieldLogger) error {
	switch {
	case own.isCopyOf(other):
		if err := p.setCopyAside(s.state); err != nil {
			return fmt.Errorf("set aside the copy of another plugin's records: %w", err)
		}
		log.Warnf("the records from the kernel belong to a plugin that runs again; this one's copy is now in weft.db%s", returnedSuffix)
	case own.Records:
		return fmt.Errorf("%w; both plugins have networks: stop that one to use this one, "+
			"and remove the networks of one before you give it INSTANCE=NAME", held)
	}
	if err := p.weft.Set(ctx, duplicateKey, []byte(s.instance)); err != nil {
		return err
	}
	return fmt.Errorf("%w; that one has the networks, so remove this one, or give it another name with INSTANCE=NAME", held)
}

// setCopyAside replaces the databases with an empty weft.db.
func (p *components) setCopyAside(state string) error {
	db := p.weft
	p.weft = nil
	if err := db.Close(); err != nil {
		return err
	}
	endpoints, err := filepath.Glob(filepath.Join(state, "run-*.db"))
	if err != nil {
		return err
	}
	for _, file := range endpoints {
		if err := os.Remove(file); err != nil {
			return err
		}
	}
	file := filepath.Join(state, "weft.db")
	if err := os.Rename(file, file+returnedSuffix); err != nil {
		return err
	}
	p.weft, err = store.Open(file, store.Options{})
	return err
}

// checkNotDuplicate returns an error if an empty state is marked as the duplicate of another plugin (see duplicateKey),
// and the kernel still has the backup or the links of that plugin.
func checkNotDuplicate(ctx context.Context, db *store.Bolt, instance, boot string, log *logrus.Logger) error {
	met, err := optionalValue(ctx, db, duplicateKey)
	if err != nil || met != instance {
		return err
	}
	links, err := countLinks(ctx, instance, log)
	if err != nil {
		return err
	}
	backup, _ := readBackup(instance) // An unreadable backup is of no use to the other plugin either.
	if links == 0 && backup.Boot != boot {
		return nil
	}
	return fmt.Errorf("instance %s belongs to another plugin, which has networks and is stopped; "+
		"enable that one or install it again, and remove this one or give it another name with INSTANCE=NAME", instance)
}
