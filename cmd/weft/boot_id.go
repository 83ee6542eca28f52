package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/store"
)

// bootKey is, in both databases, the record of the boot in which they were last used. The database
// of endpoints also shows by it since when it has records.
const bootKey = "host/boot"

// bootLost is the value of bootKey in a database of endpoints that was created in a boot that
// already had one.
const bootLost = "lost"

// bootID returns the ID of the host's present boot.
func bootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the boot ID: %w", err)
	}
	return strings.TrimSpace(string(id)), nil
}

// ownBoot reports whether the endpoint records of this boot were lost: running containers may use
// the addresses and links that they named. The answer stays true until the next boot.
func ownBoot(ctx context.Context, weft, run *store.Bolt, boot string, log logrus.FieldLogger) (lost bool, err error) {
	last, lerr := weft.Get(ctx, bootKey)
	here, herr := run.Get(ctx, bootKey)
	for _, err := range []error{lerr, herr} {
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return false, fmt.Errorf("read whether endpoint records are complete: %w", err)
		}
	}
	same := lerr == nil && string(last.Value) == boot
	if herr != nil {
		here.Value = []byte(boot)
		if same {
			here.Value = []byte(bootLost)
		}
		if err := run.Set(ctx, bootKey, here.Value); err != nil {
			return false, fmt.Errorf("record this boot: %w", err)
		}
	}
	if !same {
		if err := weft.Set(ctx, bootKey, []byte(boot)); err != nil {
			return false, fmt.Errorf("record this boot: %w", err)
		}
	}
	if lost = string(here.Value) == bootLost; lost {
		log.Warn("the records of endpoints were lost since the host started: weft frees no address by itself until the next reboot")
	}
	return lost, nil
}
