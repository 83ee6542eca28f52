package migrate

import (
	"fmt"
	"strings"
)

// Describe returns the lines that the user reads before agreeing.
func (p *Plan) Describe() (lines []string) {
	if len(p.moving) > 0 {
		lines = append(lines, fmt.Sprintf("Networks of %s that move to %s: %s", p.config.Name, p.destination(), strings.Join(p.moving, ", ")))
	}
	if p.newText != "" {
		lines = append(lines, "New file "+p.files.override+":")
		for _, line := range strings.Split(strings.TrimSpace(p.newText), "\n")[1:] {
			lines = append(lines, "    "+line)
		}
	}
	if p.addsList() {
		lines = append(lines, fmt.Sprintf("Your Compose files stay as they are. A new line in %s makes Compose read %s too, when it runs in that directory.", p.files.dotEnv, p.files.override))
	}
	lines = append(lines, p.notes...)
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
		"Subnets, addresses and host ports that the project does not set may change.",
	)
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
	if p.options.Undo {
		if p.files.reminder != "" || p.files.list != "" && !p.hasList {
			lines = append(lines, "From now on, leave "+p.files.override+" out of -f and COMPOSE_FILE.")
		}
		lines = append(lines, p.stoppedNote()...)
		return append(lines, "Next: docker ps")
	}
	lines[0] += " To go back, repeat this command with --undo."
	if p.files.reminder != "" {
		lines = append(lines, "From now on, "+p.files.reminder)
	}
	switch {
	case len(p.running()) > 0:
		return append(lines, "Next: "+p.options.Sudo+"weft ps")
	case p.files.reminder != "" || p.options.Project != "" || len(p.options.EnvFiles) > 0:
		return append(lines, "Next: start the project with your arguments and up -d")
	case p.compose.v1:
		return append(lines, "Next: docker-compose up -d")
	}
	return append(lines, "Next: docker compose up -d")
}

// stoppedNote advises to start a project of which nothing runs.
func (p *Plan) stoppedNote() []string {
	if len(p.containers) == 0 || len(p.running()) > 0 {
		return nil
	}
	return []string{"Its containers are stopped. If they should run, start the project with up -d."}
}

// nothingToDo says why the plan is empty.
func (p *Plan) nothingToDo() string {
	switch {
	case p.options.Undo:
		return "Nothing to undo: the project " + p.config.Name + " is not migrated."
	case p.files.text != "":
		return "Nothing to do: the project " + p.config.Name + " uses weft already."
	}
	return "Nothing to do: the project " + p.config.Name + " defines no network with Docker's bridge or macvlan driver."
}
