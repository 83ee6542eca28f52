package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/store"
)

// instanceKey is the key of the record that names the instance that owns a state.
const instanceKey = "instance"

// checkStateOwner records this instance as the owner of the state. It returns an error if the state belongs to
// another instance that still has links in the kernel, because nothing would manage them any more. The links of a state
// without records are another plugin's. A new state gets rareSubnetsKey in the same transaction.
func checkStateOwner(ctx context.Context, db *store.Bolt, s Settings, log *logrus.Logger) error {
	r, err := db.Get(ctx, instanceKey)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	before := string(r.Value)
	if err != nil { // the state has no owner yet
		if before, err = legacyStateOwner(ctx, db, s); err != nil {
			return err
		}
	}
	if before == s.instance && r.Rev != 0 {
		return nil
	}
	boot, err := bootID()
	if err != nil {
		return err
	}
	last, err := db.Get(ctx, bootKey)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	ended := err == nil && string(last.Value) != boot
	used, err := hasRecords(ctx, db)
	if err != nil {
		return err
	}
	if used && before != "" && before != s.instance && !ended {
		n, err := countLinks(ctx, before, log)
		if err != nil {
			return err
		}
		if n > 0 {
			return fmt.Errorf("setting INSTANCE=%s: the state in %s belongs to instance %s, which has %d links on this host; "+
				"set INSTANCE=%[3]s again; to change the name, first remove this plugin's networks with docker network rm", s.instance, s.state, before, n)
		}
	}
	records := []store.Record{{Key: instanceKey, Value: []byte(s.instance)}}
	if isNew := before == "" && !s.legacyRebooted; isNew {
		records = append(records, store.Record{Key: rareSubnetsKey, Value: []byte("true")})
	}
	_, err = db.Write(ctx, store.Batch{Set: records})
	return err
}

// countLinks returns how many links an instance has in the kernel.
func countLinks(ctx context.Context, instance string, log *logrus.Logger) (int, error) {
	k, err := kernel.New(kernel.Config{Instance: instance, Log: log})
	if err != nil {
		return 0, err
	}
	defer k.Close()
	have, err := k.Owned(ctx)
	return have.Links(), err
}

// hasRecords reports whether a state has a network or a pool.
func hasRecords(ctx context.Context, db *store.Bolt) (bool, error) {
	_, err := collectRecords(ctx, db, []string{record.NetworkPrefix, poolPrefix}, 0)
	if errors.Is(err, errTooManyRecords) {
		return true, nil
	}
	return false, err
}

// optionalValue returns the value of a record, or "" if there is none.
func optionalValue(ctx context.Context, db *store.Bolt, key string) (string, error) {
	r, err := db.Get(ctx, key)
	if errors.Is(err, store.ErrNotFound) {
		return "", nil
	}
	return string(r.Value), err
}

// legacyStateOwner returns the owner of a state without an instance record. A new state has none. Any other belongs to
// the default instance, as long as it may have kernel objects.
func legacyStateOwner(ctx context.Context, db *store.Bolt, s Settings) (string, error) {
	list, err := db.List(ctx, "")
	if err != nil || len(list) == 0 || s.legacyRebooted {
		return "", err
	}
	return datapath.DefaultInstance, nil
}
