package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/store"
)

// instanceKey is the record of the instance that owns a state.
const instanceKey = "instance"

// checkStateOwner records this instance as the owner of the state. It returns an error if the state belongs to
// another instance that still has links in the kernel, because nothing would manage them any more.
func checkStateOwner(ctx context.Context, db *store.Bolt, s settings, log *logrus.Logger) error {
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
	if ended := err == nil && string(last.Value) != boot; before != "" && before != s.instance && !ended {
		k, err := kernel.New(kernel.Config{Instance: before, Log: log})
		if err != nil {
			return err
		}
		defer k.Close()
		have, err := k.Owned(ctx)
		if err != nil {
			return err
		}
		if n := have.Links(); n > 0 {
			return fmt.Errorf("setting INSTANCE=%s: the state in %s belongs to instance %s, which has %d links on this host; set INSTANCE=%s again, or remove them with `weft uninstall --instance %s`",
				s.instance, s.state, before, n, before, before)
		}
	}
	return db.Set(ctx, instanceKey, []byte(s.instance))
}

// legacyStateOwner returns the owner of a state without an instance record. A new state has none. The state of a
// release without instances belongs to the default instance, as long as it may have kernel objects.
func legacyStateOwner(ctx context.Context, db *store.Bolt, s settings) (string, error) {
	list, err := db.List(ctx, "")
	if err != nil || len(list) == 0 || s.legacyRebooted {
		return "", err
	}
	return datapath.DefaultInstance, nil
}
