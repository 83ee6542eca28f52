package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/safefile"
)

// A command that changes Docker in several steps first writes a journal, so that the next run can finish its work.

// ErrDamagedJournal matches the error for a journal that cannot be understood.
var ErrDamagedJournal = errors.New("the journal of an unfinished change is damaged")

// LockJournal locks a journal's directory against a second run, which would take the journal for that of a killed one.
// It returns busy if the directory is locked. The docker program inherits the lock, because it goes on working if this
// process is killed.
func (c *Client) LockJournal(dir string, busy error) (safefile.Lock, error) {
	lock, err := safefile.LockDir(dir)
	if errors.Is(err, safefile.ErrLocked) {
		return lock, busy
	}
	if err != nil {
		return lock, err
	}
	c.CLI.Inherited = lock.Files()
	return lock, nil
}

// ReadJournal decodes the journal at path, if there is one. remedy tells the user what to do if it is damaged.
func ReadJournal(path string, journal any, remedy string) (found bool, err error) {
	data, err := safefile.ReadRegular(path, input.MaxDataSize)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if tooLarge, ok := errors.AsType[input.TooLargeError](err); ok {
		return false, fmt.Errorf("%s: %w: it is larger than %d MiB; %s", path, ErrDamagedJournal, tooLarge.Limit>>20, remedy)
	}
	if err != nil {
		return false, err
	}
	if err := json.Unmarshal(data, journal); err != nil {
		return false, DamagedJournal(path, remedy)
	}
	return true, nil
}

// DamagedJournal returns the error for a journal that cannot be understood.
func DamagedJournal(path, remedy string) error {
	return fmt.Errorf("%s: %w; %s", path, ErrDamagedJournal, remedy)
}

// RemoveJournal returns a step that removes a command's journal, once the engine's changes are on the disk.
func (c Client) RemoveJournal(path string) steps.Step {
	do := func(ctx context.Context) error {
		if err := c.Sync(ctx); err != nil {
			return err
		}
		return safefile.Remove(path)
	}
	return steps.Step{Do: do}
}
