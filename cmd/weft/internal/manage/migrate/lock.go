package migrate

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// lock keeps out a second run, which would take the journal for that of a killed one. Compose inherits the lock,
// because it goes on working if this process is killed.
func (p *Plan) lock() error {
	dir, err := os.Open(p.files.dir())
	if err != nil {
		return err
	}
	err = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) { // Other errors come from network file systems without locks.
		_ = dir.Close()
		if p.options.pins() {
			return fmt.Errorf("%s: weft is changing another project there; repeat this command when that is done", p.files.dir())
		}
		return errors.New("another weft migrate, or the Compose that it started, runs in this directory; wait until it ends")
	}
	p.locked = dir
	p.options.Docker.Inherited = []*os.File{dir}
	return nil
}

// Close releases the project's lock, even if a daemon that Compose has started still has the file open.
func (p *Plan) Close() {
	_ = syscall.Flock(int(p.locked.Fd()), syscall.LOCK_UN)
	_ = p.locked.Close()
}
