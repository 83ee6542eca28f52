package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/store"
)

// bootKey is the key under which both databases store the ID of the boot in which they were last used.
const bootKey = "host/boot"

// bootLost is stored under bootKey in an endpoint database that was recreated without a reboot, and so lacks records.
const bootLost = "lost"

// bootID returns the ID of the host's present boot.
func bootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the boot ID: %w", err)
	}
	return strings.TrimSpace(string(id)), nil
}

// enterBoot returns the results of hasRebooted and recordBoot. It drops a saved guard before it records the boot, so
// that a crash in between does not make that guard weft's.
func (p *components) enterBoot(ctx context.Context, boot string, log logrus.FieldLogger) (rebooted, lost bool, err error) {
	rebooted = hasRebooted(ctx, p.weft, boot)
	if rebooted {
		if err := p.kernel.DropSavedGuard(ctx); err != nil {
			log.WithError(err).Warn("could not delete the forwarding guard of a saved firewall; on a router, run `weft set FORWARD_GUARD=off`")
		}
	}
	lost, err = recordBoot(ctx, p.weft, p.run, boot, log)
	return rebooted, lost, err
}

// recordBoot stores the boot ID in both databases, and reports whether this boot's endpoint records were lost. If
// so, running containers may use addresses and links that have no record. The result stays true until the next
// boot.
func recordBoot(ctx context.Context, weft, run *store.Bolt, boot string, log logrus.FieldLogger) (lost bool, err error) {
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

// hasRebooted reports whether the plugin last ran before this boot. It is called before recordBoot.
func hasRebooted(ctx context.Context, weft *store.Bolt, boot string) bool {
	last, err := weft.Get(ctx, bootKey)
	return err == nil && string(last.Value) != boot
}
