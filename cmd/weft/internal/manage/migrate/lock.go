package migrate

import (
	"errors"
	"fmt"
)

// lock keeps out a second run in the project's directory.
func (p *Plan) lock() error {
	busy := errors.New("another weft migrate, or the Compose that it started, runs in this directory; wait until it ends")
	if p.options.pins() {
		busy = fmt.Errorf("%s: weft is changing another project there; repeat this command when that is done", p.files.dir())
	}
	lock, err := p.options.Docker.LockJournal(p.files.dir(), busy)
	if err != nil {
		return err
	}
	p.locks = append(p.locks, lock)
	return nil
}

// Close releases the plan's locks.
func (p *Plan) Close() {
	p.stoppedPlugins.Unlock()
	for _, lock := range p.locks {
		lock.Unlock()
	}
}
