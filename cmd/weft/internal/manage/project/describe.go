package project

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// Describe returns the lines that the user reads before agreeing.
func (p *Plan) Describe() []string {
	if p.resumed {
		return p.mover.DescribeContainers()
	}
	lines := p.describeNetworks()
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
	lines = slices.Concat(lines, p.notes, p.skippedOverrideWarning(), p.laterFilesWarning(), p.missedDefaultsWarning(), p.describeContainers())
	return compare.PathChangesLast(lines)
}

// describeNetworks names the networks that get another driver, and those that are only repaired.
func (p *Plan) describeNetworks() (lines []string) {
	before, after := p.networksBefore(), p.networksAfter(p.added)
	var moved, repaired []string
	for _, name := range p.moving {
		if before[name].Driver == after[name].Driver {
			repaired = append(repaired, name)
		} else {
			moved = append(moved, name)
		}
	}
	if len(moved) > 0 {
		lines = append(lines, fmt.Sprintf("Networks of %s that move to %s: %s", p.config.Name, p.destination(), strings.Join(moved, ", ")))
	}
	if len(repaired) > 0 {
		lines = append(lines, fmt.Sprintf("Networks of %s to recreate: %s", p.config.Name, strings.Join(repaired, ", ")))
	}
	return lines
}

func (p *Plan) describeContainers() []string {
	lines := p.mover.DescribeContainers()
	if !p.Restarts() {
		return lines
	}
	if len(p.recreated) == 0 {
		lines = append(lines, "The containers keep their files, logs and volumes.")
	} else {
		lines = append(lines, "Services to recreate: "+strings.Join(p.recreated, ", ")+". They lose their logs and their files outside volumes. "+
			"The other containers keep theirs.")
	}
	return append(lines, p.unsetValues()+" that the project does not set may change.")
}

// unsetValues names what restarted containers may lose. It leaves out the addresses that they keep for the host's rules.
func (p *Plan) unsetValues() string {
	before := p.networksBefore()
	keeps := func(name string) bool { return len(before[name].Kept) > 0 }
	switch {
	case !slices.ContainsFunc(p.moving, keeps):
		return "Addresses and host ports"
	case !slices.ContainsFunc(p.moving, func(name string) bool { return !keeps(name) }):
		return "Host ports"
	}
	return "Host ports and other networks' addresses"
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
	return append(skippedFileWarning(p.files.override, p.files.withOverride()), "    Or write the lines into your own file instead: "+inPlace)
}

// laterFilesWarning warns if --in-place writes to other files than the first, which a command may name alone.
func (p *Plan) laterFilesWarning() []string {
	var later []string
	for i, f := range p.userFiles {
		if i > 0 && f.changes() && !f.included {
			later = append(later, f.path)
		}
	}
	if p.options.Undo || len(later) == 0 {
		return nil
	}
	return skippedFileWarning("weft's lines in "+strings.Join(later, " and "), p.files.base)
}

func skippedFileWarning(skipped string, files []string) []string {
	return []string{
		"Warning: a command with -f, as in a cron job or a systemd unit, skips " + skipped + ". That can leave services stopped or without their names.",
		"    Give each such command all files: " + steps.Line("-f", repeatFlag("-f", files)[1:]...),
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
	if len(p.recreated) > 0 {
		lines = append(lines, p.recreateNote())
	}
	if p.options.Undo {
		if !p.options.InPlace && (p.files.reminder != "" || p.files.list != "" && !p.hasList) {
			lines = append(lines, "From now on, leave "+p.files.override+" out of -f and COMPOSE_FILE.")
		}
		lines = append(lines, p.stoppedNote()...)
		if len(p.containers) == 0 {
			return append(lines, "Next: "+p.upCommand())
		}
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
	case len(p.missedDefaultsWarning()) > 0:
		return "Nothing was changed: the project " + p.config.Name + " uses weft already."
	case p.files.text != "" || slices.ContainsFunc(p.userFiles, userFile.marked):
		return "Nothing to do: the project " + p.config.Name + " uses weft already."
	}
	return "Nothing to do: the project " + p.config.Name + " defines no network with Docker's bridge or macvlan driver."
}
