package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
)

// adoptedFile marks a state without an instance record that a SCOPE=global plugin has taken over. It holds the ID of
// the boot whose kernel objects belong to the default instance.
const adoptedFile = "adopted"

// busyTimeout is how long to wait for the previous process to close its database.
const busyTimeout = 3 * time.Second

// adoptLegacyState lets a SCOPE=global plugin take over a state without an instance record, which has the default
// instance's paths and kernel objects. The paths stay, because the engine identifies the driver by its socket. The
// kernel objects last until the next reboot; after that, SCOPE names the instance. Call adoptLegacyState before
// Settings.complete.
func (s *Settings) adoptLegacyState(ctx context.Context) error {
	if s.scope != scopeGlobal || s.instance != "" {
		return nil
	}
	boot, err := bootID()
	if err != nil {
		return err
	}
	dir := cmp.Or(s.state, s.defaultState(datapath.DefaultInstance))
	since, err := os.ReadFile(filepath.Join(dir, adoptedFile))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(s.defaultState(s.scope), "weft.db")); err == nil && s.state == "" {
			return nil // This plugin already has its own state directory.
		}
		var found bool
		if since, found, err = findLegacyState(ctx, dir, boot); err != nil || !found {
			return err
		}
		err = os.WriteFile(filepath.Join(dir, adoptedFile), since, 0o600)
	}
	if err != nil {
		return fmt.Errorf("adopt the state of an earlier release: %w", err)
	}
	s.state, s.socket = dir, cmp.Or(s.socket, s.defaultSocket(datapath.DefaultInstance))
	s.legacyRebooted = string(since) != boot
	if !s.legacyRebooted {
		s.instance = datapath.DefaultInstance
	}
	return nil
}

// findLegacyState reports whether dir holds a state with swarm records and no instance record, which belongs to a
// SCOPE=global plugin. since is the boot ID if its networks are still in the kernel.
func findLegacyState(ctx context.Context, dir, boot string) (since []byte, found bool, err error) {
	file := filepath.Join(dir, "weft.db")
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	db, err := store.Open(file, store.Options{})
	for end := time.Now().Add(busyTimeout); errors.Is(err, store.ErrBusy) && time.Now().Before(end); db, err = store.Open(file, store.Options{}) {
		time.Sleep(100 * time.Millisecond)
	}
	if errors.Is(err, store.ErrBusy) {
		return nil, false, nil // Another plugin has the database open.
	} else if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if _, err := db.Get(ctx, instanceKey); !errors.Is(err, store.ErrNotFound) {
		return nil, false, err
	}
	if traces, err := db.List(ctx, "swarm/"); err != nil || len(traces) == 0 { // A state without swarm records belongs to a SCOPE=local plugin.
		return nil, false, err
	}
	list, err := db.List(ctx, record.NetworkPrefix)
	if err != nil {
		return nil, false, err
	}
	if _, err := os.Stat(filepath.Join(dir, "run-"+boot+".db")); err == nil && len(list) > 0 {
		return []byte(boot), true, nil
	}
	return nil, true, nil
}
