package move

import (
	"fmt"
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// This file names a move, and the commands that finish it.

// Unfinished is a move that was interrupted, or is still running.
type Unfinished struct {
	Subject, Action string   // Subject is such as "network lan". Action is "update", or such as "move to weft".
	Networks        []string // Networks has the names of those that it replaces.
	Finish, Reverse string   // Finish and Reverse are the commands that end the move. Reverse may be "".
}

// FindUnfinished reads the journal in an engine's data directory. It takes no lock, and needs no running engine.
func FindUnfinished(dataRoot string) (move Unfinished, found bool, err error) {
	j, found, err := loadJournal(filepath.Join(dataRoot, journalName))
	if !found {
		return move, false, err
	}
	move = Unfinished{Subject: j.subject(), Action: j.verb(), Networks: j.networkNames(), Finish: j.command("", j.leavesWeft())}
	if move.Action == "move" {
		move.Reverse = j.command("", !j.leavesWeft())
	}
	if move.Action == "move" && len(j.Networks) > 0 {
		move.Action += " to " + j.Networks[0].To.driverText()
	}
	return move, true, nil
}

// unfinishedError refuses another command than the one that has left the journal.
func (p *Plan) unfinishedError() error {
	return fmt.Errorf("the %s of the %s is unfinished; first type: %s", p.Verb(), p.move.subject(), p.move.command(p.options.Sudo, p.move.leavesWeft()))
}

// Verb returns "move", "update" or "change".
func (p *Plan) Verb() string { return p.move.verb() }

func (j journal) verb() string {
	switch {
	case j.Handover != nil:
		return "update"
	case j.pins() != nil:
		return "change"
	}
	return "move"
}

func (j journal) subject() string {
	if j.Task != nil {
		return j.Task.Subject
	}
	return "network " + j.Networks[0].name()
}

// command returns the command that makes the move, or its opposite. sudo precedes weft.
func (j journal) command(sudo string, undo bool) string {
	if j.Task != nil {
		return j.Task.command(sudo, undo)
	}
	r := j.Networks[0]
	switch {
	case j.Handover != nil:
		return sudo + r.updateCommand(j.Changes)
	case undo:
		return sudo + r.commandLine("migrate", "--network", r.name(), "--undo")
	}
	return sudo + r.moveCommand(j.Changes)
}

func (r replacement) moveCommand(c Changes) string {
	return r.commandLine(append([]string{"migrate", "--network", r.name()}, c.args()...)...)
}

func (r replacement) updateCommand(c Changes) string {
	return r.commandLine(append([]string{"network", "update", r.name()}, c.args()...)...)
}

func (r replacement) commandLine(args ...string) string {
	if name := r.pluginName(); !samePlugin(name, create.DefaultPlugin) {
		args = append(args, "--plugin", name)
	}
	return steps.Line("weft", args...)
}
