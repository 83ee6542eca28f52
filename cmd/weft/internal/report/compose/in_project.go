package compose

import (
	"cmp"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// inProject matches the result of [InProject]. Its groups are the program, the commands from there on, and the project.
var inProject = lazyregexp.New(`(docker[ -]compose) ([a-z &-]+) \(with the files and profiles of project ([\w.-]+)\)`)

// InProject returns commands of Compose, joined by &&, with the reminder that they are for a project as it runs.
//
// Most advice is written without the project's files, which the host may even lack. [Complete] fills them in.
func InProject(commands, project string) string {
	if project == "" { // A container of docker compose run counts as being in none.
		return commands
	}
	return commands + " (with the files and profiles of project " + project + ")"
}

// Unfinished is a result of [InProject].
type Unfinished struct {
	Program string // Program begins each command.
	Args    string // Args is all that follows the first Program.
	Project string
}

// Complete replaces each result of [InProject] in a text with that of finish, unless that is "".
func Complete(text string, finish func(Unfinished) string) string {
	return inProject().ReplaceAllStringFunc(text, func(match string) string {
		groups := inProject().FindStringSubmatch(match)
		return cmp.Or(finish(Unfinished{Program: groups[1], Args: groups[2], Project: groups[3]}), match)
	})
}
