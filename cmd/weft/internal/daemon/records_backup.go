package daemon

import (
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/space"
	"github.com/weftnet/weft/overlay"
)

// docker plugin rm deletes the plugin's records, also under running containers. So while the plugin is stopped,
// the kernel holds a backup of them, which a new installation restores. A successful start deletes the backup, so it
// is never older than the last shutdown. A reboot removes it along with the containers.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/backend_linux.go, Remove.

// backupKeys returns the key prefixes of the backup's records: the daemon's own, and those that the components list.
func backupKeys() store.BackupKeys {
	all := store.BackupKeys{Identity: []string{instanceKey, machineKey, hostIDKey, formerDUIDsKey, rareSubnetsKey}}
	for _, keys := range []store.BackupKeys{driver.BackupKeys(), ipam.BackupKeys(), overlay.BackupKeys()} {
		all.Identity = append(all.Identity, keys.Identity...)
		all.Persistent = append(all.Persistent, keys.Persistent...)
		all.PerBoot = append(all.PerBoot, keys.PerBoot...)
	}
	return all
}

const (
	hostIDKey  = "host/id"
	poolPrefix = "ipam/pool/"
	// maxBackupRecords limits the backup. If a host has more records, only its identity is saved.
	maxBackupRecords = 20_000
	// backupTimeout limits how long the backup delays the shutdown.
	backupTimeout = 3 * time.Second
)

// recordsBackup is the format of the backup.
type recordsBackup struct {
	Boot      string // Boot is the boot ID. An administrator may save the kernel's tables and load them after a reboot.
	Weft, Run []store.Record
	Copies    int // Copies counts the backups between the original records and these: see copiesKey.
}

// errTooManyRecords stops collectRecords at its limit.
var errTooManyRecords = errors.New("too many records")

// collectRecords returns the records of a store whose keys start with one of the prefixes, the oldest first.
func collectRecords(ctx context.Context, db *store.Bolt, prefixes []string, most int) (list []store.Record, err error) {
	for _, prefix := range prefixes {
		err = errors.Join(err, db.Each(ctx, prefix, func(r store.Record) error {
			if list = append(list, r); len(list) > most {
				return errTooManyRecords
			}
			return nil
		}))
	}
	slices.SortFunc(list, func(a, b store.Record) int { return cmp.Compare(a.Rev, b.Rev) })
	return list, err
}

// needsBackup reports whether there is a network or a pool, and no network of a swarm. A pool without a network serves
// another driver, such as Docker's macvlan. The pools of a swarm do not count: its leader requests them again.
func needsBackup(ctx context.Context, db *store.Bolt) (bool, error) {
	list, err := collectRecords(ctx, db, []string{record.NetworkPrefix, poolPrefix}, math.MaxInt)
	if err != nil {
		return false, err
	}
	needed := false
	for _, r := range list {
		id, isNetwork := strings.CutPrefix(r.Key, record.NetworkPrefix)
		if isNetwork && swarm.IsNetwork(id) {
			return false, nil // Without the swarm's key, this host would not find its peers; a restore from Docker supplies the key.
		}
		if !strings.HasPrefix(r.Key, poolPrefix+space.Global+",") {
			needed = true
		}
	}
	return needed, nil
}

// saveBackup copies the records to the kernel at shutdown, if they need a backup.
func (p *components) saveBackup(instance string, log logrus.FieldLogger) error {
	ctx, cancel := context.WithTimeout(context.Background(), backupTimeout) // The process's context is already canceled.
	defer cancel()
	needed, err := needsBackup(ctx, p.weft)
	if err != nil || !needed {
		return err
	}
	boot, err := bootID()
	if err != nil {
		return err
	}
	all := recordsBackup{Boot: boot}
	if all.Copies, err = readCopies(ctx, p.weft); err != nil {
		return err
	}
	keys := backupKeys()
	all.Weft, err = collectRecords(ctx, p.weft, slices.Concat(keys.Identity, keys.Persistent), maxBackupRecords)
	if err == nil {
		all.Run, err = collectRecords(ctx, p.run, keys.PerBoot, maxBackupRecords)
	}
	if errors.Is(err, errTooManyRecords) {
		log.Infof("more than %d records: if the plugin is installed again, run `weft network restore`", maxBackupRecords)
		all.Run = nil
		all.Weft, err = collectRecords(ctx, p.weft, keys.Identity, maxBackupRecords)
	}
	if err != nil {
		return err
	}
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestSpeed) // NewWriter fails only for an invalid level.
	if err := errors.Join(gob.NewEncoder(w).Encode(all), w.Close()); err != nil {
		return fmt.Errorf("encode the records: %w", err)
	}
	c, err := kernel.RecordCopy(instance)
	if err != nil {
		return err
	}
	return c.Write(b.Bytes())
}

// readBackup returns the kernel's backup, which is empty if there is none.
func readBackup(instance string) (all recordsBackup, err error) {
	c, err := kernel.RecordCopy(instance)
	if err != nil {
		return all, err
	}
	b, err := c.Read()
	if err != nil || len(b) == 0 {
		return all, err
	}
	err = gob.NewDecoder(flate.NewReader(bytes.NewReader(b))).Decode(&all)
	return all, err
}

// restoreBackup loads the kernel's backup into the databases, unless they already have a network or a pool.
func (p *components) restoreBackup(ctx context.Context, instance, boot string, log logrus.FieldLogger) error {
	used, err := hasRecords(ctx, p.weft)
	if err != nil || used {
		return err
	}
	all, err := readBackup(instance)
	if err != nil {
		log.WithError(err).Warn("the records that the previous plugin left in the kernel cannot be read; " +
			"if Docker has networks of weft, run `weft network restore`")
		return nil
	}
	if all.Boot != boot || len(all.Weft) == 0 {
		return nil
	}
	fits, err := all.matchesKernel(ctx, instance, log)
	if err != nil {
		return err
	}
	if !fits { // Only this host's identity is restored from an outdated backup.
		log.Warn("the records in the kernel lack some of its bridges and containers: " +
			"an earlier release ran since, or there were too many. Run `weft network restore`")
		all.Run = nil
		identity := backupKeys().Identity
		all.Weft = slices.DeleteFunc(all.Weft, func(r store.Record) bool {
			return !slices.ContainsFunc(identity, func(p string) bool { return strings.HasPrefix(r.Key, p) })
		})
	}
	// Write the endpoints first: once the networks are written, no later start repeats the restore.
	if _, err := p.run.Write(ctx, store.Batch{Set: all.Run}); err != nil {
		return err
	}
	copies := store.Record{Key: copiesKey, Value: []byte(strconv.Itoa(all.Copies + 1))}
	if _, err := p.weft.Write(ctx, store.Batch{Set: append(all.Weft, copies)}); err != nil {
		return err
	}
	log.Infof("the state was empty: took over %d records that the previous plugin left in the kernel", len(all.Weft)+len(all.Run))
	return nil
}

// matchesKernel reports whether every container link in the kernel has a record, and every recorded bridge is in
// the kernel. Otherwise, networks or containers have changed since the backup was written.
func (c recordsBackup) matchesKernel(ctx context.Context, instance string, log logrus.FieldLogger) (bool, error) {
	k, err := kernel.New(kernel.Config{Instance: instance, Log: log})
	if err != nil {
		return false, err
	}
	defer k.Close()
	have, err := k.Owned(ctx)
	if err != nil {
		return false, err
	}
	links, bridges := map[string]bool{}, map[string]bool{}
	for _, r := range c.Run {
		links[record.HostEnd(r.Key[strings.LastIndexByte(r.Key, '/')+1:])] = true
	}
	for _, b := range have.Bridges {
		bridges[b.Name] = true
	}
	for _, r := range c.Weft {
		if !strings.HasPrefix(r.Key, record.NetworkPrefix) {
			continue
		}
		n, err := record.DecodeNetwork(r)
		if err != nil {
			return false, err
		}
		if n.Switched() && n.Options.Bridge == "" && !bridges[cmp.Or(n.Options.BridgeName, record.BridgeName(n.ID))] {
			return false, nil
		}
	}
	return !slices.ContainsFunc(have.Veths, func(v datapath.Veth) bool { return !links[v.Name] }), nil
}

// deleteBackup deletes the backup, which becomes stale as soon as the records change.
func deleteBackup(instance string, log logrus.FieldLogger) {
	c, err := kernel.RecordCopy(instance)
	if err == nil {
		err = c.Write(nil)
	}
	if err != nil {
		log.WithError(err).Warn("could not delete the stale backup of the records in the kernel; remove it with `nft delete table`")
	}
}
