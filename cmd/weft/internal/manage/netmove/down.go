package netmove

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/compose"
	"github.com/weftnet/weft/cmd/weft/internal/manage/migrate"
	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
	"github.com/weftnet/weft/internal/engine"
)

// describeDown names the containers that ran before the move and do not run now, each with the command that starts it.
// It returns "" if there is none.
func (p *Plan) describeDown(ctx context.Context) string {
	all, err := p.options.Docker.Containers(ctx)
	if err != nil {
		return fmt.Sprintf("it is unknown whether the containers run (%v); check %s in docker ps", err, strings.Join(p.move.running(), ", "))
	}
	p.setMembers(p.move.selectMembers(all))
	var clauses []string
	for _, m := range p.ended {
		clauses = append(clauses, p.describeEnded(m, all)...)
	}
	for _, m := range p.move.Members {
		if p.lastSeen[m.ID].State.Restarting {
			clauses = append(clauses, fmt.Sprintf("%s keeps restarting; to see why, type: docker logs %[1]s", m.Name))
		}
	}
	return strings.Join(append(clauses, p.describeFailed()...), "; ")
}

// describeEnded describes a member that has finished or was removed, unless a container of its name runs.
func (p *Plan) describeEnded(m member, all []engine.Container) []string {
	former := p.lastSeen[m.ID]
	i := slices.IndexFunc(all, func(c engine.Container) bool { return c.Name == m.Name && c.State.Status != "removing" })
	switch {
	case i >= 0 && all[i].State.Running, former.HostConfig.AutoRemove:
		return nil
	case i >= 0 && all[i].ID == m.ID:
		return []string{fmt.Sprintf("%s has ended with exit code 0, and was not started again; to run it once more, type: docker start %[1]s", m.Name)}
	case i >= 0:
		return []string{fmt.Sprintf("another program has recreated %s, which does not run; to start it, type: docker start %[1]s", m.Name)}
	}
	if project, found := migrate.FindProject(former.Project); found {
		up := project.ComposeCommand(compose.Program(former.Project.Version), "up", "-d", former.Service)
		return []string{fmt.Sprintf("another program has removed %s; to create it again, type: %s", m.Name, up)}
	}
	return []string{fmt.Sprintf("another program has removed %s, so create it again if you need it", m.Name)}
}

// describeFailed describes the members that should run. While the move is unfinished, docker start would fail, or
// start them on a network that has not passed the checks.
func (p *Plan) describeFailed() []string {
	failed := p.failedMembers()
	if len(failed) == 0 {
		return nil
	}
	names := namesOf(failed)
	if _, err := os.Stat(p.journalPath()); err == nil {
		command := p.options.Sudo + p.move.command(p.options.Undo)
		return []string{fmt.Sprintf("down until then: %s; to finish, type: %s", strings.Join(names, ", "), command)}
	}
	var reasons []string
	for _, m := range failed {
		reasons = append(reasons, fmt.Sprintf("%s is down (%s)", m.Name, whyDown(p.lastSeen[m.ID])))
	}
	return []string{strings.Join(reasons, ", ") + "; correct the cause, and type: " + steps.Line("docker start", names...)}
}

func whyDown(c engine.Container) string {
	if c.State.Error != "" {
		return strings.Join(strings.Fields(c.State.Error), " ")
	}
	return fmt.Sprintf("exit code %d", c.State.ExitCode)
}
