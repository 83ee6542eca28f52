package main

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

// adoptedFile is in a state that a plugin with SCOPE=global has from a release without instances. It
// names the boot whose kernel objects belong to the default instance.
const adoptedFile = "adopted"

// lastBusy is how long the process before this one may still have its state open.
const lastBusy = 3 * time.Second

// adopt lets a plugin with SCOPE=global continue that of a release without instances, which had the
// paths and the kernel objects of the default instance. The paths stay: the engine knows the driver by
// its socket. The objects end with the boot; from the next one on, the instance is that of SCOPE. It
// comes before complete.
func (s *settings) adopt(ctx context.Context) error {
	if s.scope != scopeGlobal || s.instance != "" {
		return nil
	}
	boot, err := bootID()
	if err != nil {
		return err
	}
	dir := cmp.Or(s.state, defaultState)
	since, err := os.ReadFile(filepath.Join(dir, adoptedFile))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(beside(defaultState, s.scope), "weft.db")); err == nil && s.state == "" {
			return nil // this plugin has its own state
		}
		var found bool
		if since, found, err = formerState(ctx, dir, boot); err != nil || !found {
			return err
		}
		err = os.WriteFile(filepath.Join(dir, adoptedFile), since, 0o600)
	}
	if err != nil {
		return fmt.Errorf("adopt the state of an earlier release: %w", err)
	}
	s.state, s.socket = dir, cmp.Or(s.socket, defaultSocket)
	if s.ended = string(since) != boot; !s.ended {
		s.instance = datapath.DefaultInstance
	}
	return nil
}

// formerState reports whether the state in dir is one of SCOPE=global from a release without instances:
// it has what the engine said of its swarm. It returns the boot's ID if these are in the kernel.
func formerState(ctx context.Context, dir, boot string) (since []byte, found bool, err error) {
	file := filepath.Join(dir, "weft.db")
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	db, err := store.Open(file, store.Options{})
	for end := time.Now().Add(lastBusy); errors.Is(err, store.ErrBusy) && time.Now().Before(end); db, err = store.Open(file, store.Options{}) {
		time.Sleep(100 * time.Millisecond)
	}
	if errors.Is(err, store.ErrBusy) {
		return nil, false, nil // it is another plugin's
	} else if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if _, err := db.Get(ctx, instanceKey); !errors.Is(err, store.ErrNotFound) {
		return nil, false, err
	}
	if traces, err := db.List(ctx, "swarm/"); err != nil || len(traces) == 0 { // it is a local plugin's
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
