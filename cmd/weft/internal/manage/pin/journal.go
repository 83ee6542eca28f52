package pin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// Docker forgets an endpoint's settings when it is disconnected, and its address when the container stops. So the job
// in progress is saved in a journal, which the next run finishes first.

func (p *Plan) dir() string         { return filepath.Join(p.options.StateDir, "address-pin") }
func (p *Plan) journalPath() string { return filepath.Join(p.dir(), "journal.json") }

// lock keeps out a second run.
func (p *Plan) lock() (err error) {
	if err := safefile.EnsurePrivateDir(p.dir()); err != nil {
		return err
	}
	busy := errors.New("another weft address pin, or a command that it started, is running; wait until it ends")
	p.locked, err = p.options.Docker.LockJournal(p.dir(), busy)
	return err
}

// Close releases the plan's locks.
func (p *Plan) Close() {
	for _, j := range p.jobs {
		if j.compose != nil {
			j.compose.Close()
		}
	}
	p.locked.Unlock()
}

// forJournal returns what the journal stores of a container. The rest may have secrets: even the error of a failed start
// quotes the command.
func forJournal(c engine.Container) *engine.Container {
	return &engine.Container{
		ID: c.ID, Name: c.Name, Image: c.Image, Endpoints: c.Endpoints,
		State:      engine.ContainerState{Running: c.State.Running},
		Config:     engine.ContainerConfig{MacAddress: c.Config.MacAddress},
		HostConfig: engine.HostConfig{NetworkMode: c.HostConfig.NetworkMode},
	}
}

// readJournal plans the job of a killed command, unless its containers are gone.
func (p *Plan) readJournal() error {
	const ifDamaged = "check that your containers run and have their networks, and remove it"
	j := new(job)
	found, err := docker.ReadJournal(p.journalPath(), j, ifDamaged)
	if !found {
		return err
	}
	at := slices.IndexFunc(p.containers, j.concerns)
	switch {
	case at < 0 && p.options.DryRun:
		return nil
	case at < 0:
		return safefile.Remove(p.journalPath())
	case j.Container != nil:
		j.rename(p.containers[at].Name)
	}
	j.Sidecars = slices.DeleteFunc(j.Sidecars, func(name string) bool {
		return !slices.ContainsFunc(p.containers, func(c engine.Container) bool { return c.Name == name })
	})
	p.jobs, p.Resumed = []*job{j}, true
	p.notef("An earlier weft address pin did not finish. Its work comes first.")
	return nil
}

func (j *job) concerns(c engine.Container) bool {
	if j.Container != nil {
		return c.ID == j.Container.ID
	}
	return j.Project.Name != "" && c.Project.Name == j.Project.Name
}

// rename gives the job the present name of its container.
func (j *job) rename(name string) {
	j.Container.Name = name
	for i := range j.Addresses {
		j.Addresses[i].Order.Name = j.Container.Name
	}
}

// journalSteps returns the steps that write and remove the journal. A rollback keeps it if the job is unfinished.
func (p *Plan) journalSteps(j *job, unfinished func(context.Context) bool) (write, remove []steps.Step) {
	save := steps.Step{Do: func(context.Context) error { return safefile.WriteJSON(p.journalPath(), j) }}
	drop := p.options.Docker.RemoveJournal(p.journalPath())
	save.Undo = []steps.Step{{Do: drop.Do, Skip: unfinished}}
	return []steps.Step{save}, []steps.Step{drop}
}

// withRemedy adds to an error that a job is unfinished.
func (p *Plan) withRemedy(cause error) error {
	if errors.Is(cause, docker.ErrDamagedJournal) { // It has its own remedy: repeating the command would not help.
		return cause
	}
	if _, err := os.Stat(p.journalPath()); err == nil {
		return fmt.Errorf("%w; a change is unfinished: correct the cause and repeat this command, or remove %s to give it up", cause, p.journalPath())
	}
	return cause
}
