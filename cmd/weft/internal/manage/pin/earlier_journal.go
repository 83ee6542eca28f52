package pin

import (
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// earlierJournalPath returns where 1.4.0 and earlier releases saved the job in progress.
func (p *Plan) earlierJournalPath() string {
	return filepath.Join(p.options.StateDir, "address-pin", "journal.json")
}

// readEarlierJournal plans the job that a killed command has left there, unless its containers are gone.
func (p *Plan) readEarlierJournal() error {
	const ifDamaged = "check that your containers run and have their networks, and remove it"
	j := new(job)
	found, err := docker.ReadJournal(p.earlierJournalPath(), j, ifDamaged)
	if !found {
		return err
	}
	at := slices.IndexFunc(p.containers, j.concerns)
	switch {
	case at < 0 && p.options.DryRun:
		return nil
	case at < 0:
		return safefile.Remove(p.earlierJournalPath())
	case j.Container != nil:
		j.rename(p.containers[at].Name)
	}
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

// stoppedSidecars returns the containers that the killed command has stopped with that of its job.
func (p *Plan) stoppedSidecars(j *job) (list []move.Container) {
	for _, c := range p.containers {
		if slices.Contains(j.Sidecars, c.Name) {
			c.State.Running = true
			list = append(list, move.Container{Container: c})
		}
	}
	return list
}
