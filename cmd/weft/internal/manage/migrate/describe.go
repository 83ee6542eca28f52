package migrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
)

// Describe returns the lines that the user reads before agreeing.
func (p *Plan) Describe() (lines []string) {
	if len(p.moving) > 0 {
		lines = append(lines, fmt.Sprintf("Networks of %s that move to %s: %s", p.config.Name, p.destination(), strings.Join(p.moving, ", ")))
	}
	lines = append(lines, p.describeEdits()...)
	if p.newText != "" && !p.options.InPlace {
		lines = append(lines, "New file "+p.files.override+":")
		for _, line := range strings.Split(strings.TrimSpace(p.newText), "\n")[1:] {
			lines = append(lines, "    "+line)
		}
	}
	if p.addsList() {
		lines = append(lines, fmt.Sprintf("Your Compose files stay as they are. A new line in %s makes Compose read %s too, when it runs in that directory.", p.files.dotEnv, p.files.override))
	}
	lines = append(lines, p.notes...)
	lines = append(lines, p.skippedOverrideWarning()...)
	if !p.Recreates() {
		return lines
	}
	var names []string
	for _, c := range p.containers {
		names = append(names, c.name())
	}
	return append(lines,
		"Containers to recreate: "+strings.Join(names, ", "),
		"Volumes stay, anonymous ones too. Files outside volumes are lost, and so are the logs.",
		"Addresses and host ports that the project does not set may change.",
	)
}

// usesOverride reports whether the project has the override after the change.
func (p *Plan) usesOverride() bool {
	return !p.options.Undo && !p.options.InPlace && (p.newText != "" || p.files.text != "")
}

// skippedOverrideWarning warns of the commands that do not read the override.
func (p *Plan) skippedOverrideWarning() []string {
	if !p.usesOverride() || p.newText == "" && len(p.moving) == 0 {
		return nil
	}
	inPlace := p.options.migrateCommand(append(p.options.modeFlags(), "--in-place")...)
	return []string{
		"Warning: docker compose -f, as in a cron job or a systemd unit, skips " + p.files.override + ". That can leave services stopped or without their names.",
		"    Give each such command all files: " + steps.Line("-f", repeatFlag("-f", p.files.withOverride())[1:]...),
		"    Or write the lines into your own file instead: " + inPlace,
	}
}

func (p *Plan) destination() string {
	if p.options.Undo {
		return "Docker's drivers"
	}
	return "weft"
}

// conclusion returns the last lines after a change.
func (p *Plan) conclusion() []string {
	lines := []string{fmt.Sprintf("The project %s now uses %s.", p.config.Name, p.destination())}
	lines = append(lines, p.detachedNote()...)
	if p.options.Undo {
		if !p.options.InPlace && (p.files.reminder != "" || p.files.list != "" && !p.hasList) {
			lines = append(lines, "From now on, leave "+p.files.override+" out of -f and COMPOSE_FILE.")
		}
		lines = append(lines, p.stoppedNote()...)
		lines = append(lines, p.leftRulesNote()...)
		return append(lines, "Next: docker ps")
	}
	back := p.options
	if back.InPlace && len(back.Files) > 0 { // One of them may have been the override.
		back.Files = p.files.base
	}
	lines[0] += " To go back: " + back.migrateCommand("--undo")
	if p.files.reminder != "" && !p.options.InPlace {
		lines = append(lines, "From now on, "+p.files.reminder)
	}
	if len(p.running()) > 0 {
		return append(lines, "Next: "+p.options.Sudo+"weft ps")
	}
	return append(lines, "Next: "+p.upCommand())
}

// stoppedNote advises to start a project of which nothing runs.
func (p *Plan) stoppedNote() []string {
	if len(p.containers) == 0 || len(p.running()) > 0 {
		return nil
	}
	return []string{"Its containers are stopped. If they should run, type: " + p.upCommand()}
}

// nothingToDo says why the plan is empty.
func (p *Plan) nothingToDo() string {
	switch {
	case p.options.Undo:
		return "Nothing to undo: the project " + p.config.Name + " is not migrated."
	case p.files.text != "" || slices.ContainsFunc(p.userFiles, userFile.marked):
		return "Nothing to do: the project " + p.config.Name + " uses weft already."
	}
	return "Nothing to do: the project " + p.config.Name + " defines no network with Docker's bridge or macvlan driver."
}
