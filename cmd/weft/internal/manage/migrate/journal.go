package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
)

// journal is the state of a project before it was stopped. It is a file beside the project while the containers are
// replaced, so that the next run can finish one that was killed.
type journal struct {
	Running []string `json:"running"` // the replicas that ran
	Probes  []probe  `json:"probes"`  // the probes that passed
}

func (p *Plan) journalPath() string {
	return filepath.Join(p.files.dir(), ".weft-migrate-"+p.config.Name+".json")
}

// readJournal makes the plan treat the containers that a killed run has stopped as running.
func (p *Plan) readJournal() error {
	text, err := readFile(p.journalPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	p.resumed = new(journal)
	if err := json.Unmarshal([]byte(text), p.resumed); err != nil {
		return fmt.Errorf("%s: damaged; remove it, repeat this command, and then start the services that should run", p.journalPath())
	}
	p.separateUnfinished()
	for i, c := range p.containers {
		if slices.Contains(p.resumed.Running, c.replica()) {
			p.containers[i].State.Running = true
		}
	}
	if len(p.containers) > 0 {
		p.notef("An earlier weft migrate did not finish. The services that ran before it start again.")
	}
	return nil
}

// separateUnfinished finds the containers that Compose was killed in replacing. A replica then exists twice, with the
// same volumes. The newer container has never started, and must not count as another replica.
func (p *Plan) separateUnfinished() {
	var rest []container
	for _, c := range p.containers {
		isPredecessor := func(o container) bool { return o.replica() == c.replica() && o.Created.Before(c.Created) }
		if c.State.Status == "created" && slices.ContainsFunc(p.containers, isPredecessor) {
			p.unfinished = append(p.unfinished, c.name())
		} else {
			rest = append(rest, c)
		}
	}
	p.containers = rest
}

// resumedProbes returns those probes of the journal that this run can make.
func (p *Plan) resumedProbes() []probe {
	containers := p.byReplica(p.containers)
	return slices.DeleteFunc(slices.Clone(p.resumed.Probes), func(b probe) bool {
		_, found := containers[b.Replica]
		return !found || b.Name != "" && !p.options.Superuser
	})
}

// withJournal returns the steps with those that write the journal before them, and remove it after them.
func (p *Plan) withJournal(probes []probe, list []steps.Step) []steps.Step {
	remove := steps.Step{Do: func(context.Context) error { return os.Remove(p.journalPath()) }}
	if p.resumed != nil {
		if len(p.unfinished) > 0 {
			list = slices.Insert(list, 0, p.options.Docker.Step(append([]string{"rm"}, p.unfinished...)...))
		}
		return append(list, remove)
	}
	if !p.Recreates() {
		return list
	}
	j := journal{Probes: probes}
	for _, c := range p.running() {
		j.Running = append(j.Running, c.replica())
	}
	write := steps.Step{Do: func(context.Context) error {
		data, err := json.Marshal(j)
		if err != nil {
			return err
		}
		return createFile(p.journalPath(), string(data)+"\n")
	}}
	return slices.Concat([]steps.Step{write.UndoneBy(remove)}, list, []steps.Step{remove})
}

// lock keeps out a second run, which would take the journal for that of a killed one.
func (p *Plan) lock() (unlock func(), err error) {
	dir, err := os.Open(p.files.dir())
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = dir.Close() }
	err = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		unlock()
		return nil, errors.New("another weft migrate runs in this directory; wait until it ends")
	}
	if exists(p.journalPath()) != (p.resumed != nil) {
		unlock()
		return nil, errors.New("another weft migrate has changed the project meanwhile; repeat this command")
	}
	return unlock, nil // Some network file systems have no locks.
}
