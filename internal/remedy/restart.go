package remedy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// taskName matches SERVICE.SLOT.TASK, and SERVICE.NODE.TASK of a global service. The plugin sees no labels.
var taskName = lazyregexp.New(`^([a-zA-Z0-9][\w-]*)\.(?:\d+|[a-z0-9]{25})\.[a-z0-9]{25}$`)

// IsTask reports whether a container's name is that of a swarm's task.
func IsTask(name string) bool { return taskName().MatchString(name) }

// replaceTask returns the command that replaces the tasks of a task's service. After docker stop, the swarm would not
// start another one under every restart condition.
func replaceTask(name string) string {
	return "docker service update --force " + taskName().FindStringSubmatch(name)[1]
}

const (
	taskCaution       = "a service update works only on a manager, and restarts every replica"
	autoRemoveCaution = "if a container was started with --rm, save its data before a restart"
)

// Advice is a command, and what to know before typing it.
type Advice struct {
	Command string // can be pasted into a shell
	Caution string // what else the command may do, or ""
	First   string // what the user must do before the command, or ""
}

// Text returns the advice in one line that ends with the command. lead is the words before that, such as "type: ".
func (a Advice) Text(lead string) string {
	text := lead + a.Command
	if a.First != "" {
		text = a.First + "; " + cmp.Or(lead, "then: ") + a.Command
	}
	if a.Caution != "" {
		text = a.Caution + "; " + text
	}
	return text
}

// Start returns the advice that brings a stopped container back.
func Start(name string) Advice {
	if IsTask(name) {
		return Restart(name)
	}
	return Advice{Command: "docker start " + name}
}

// Restart returns the advice to restart a container that may have --rm.
func Restart(name string) Advice {
	return RestartAll(Container{Name: name, Uninspected: true})
}

// Container is a container to restart.
type Container struct {
	Name        string
	AutoRemove  bool // it has --rm
	Uninspected bool // it is unknown whether it has --rm
}

// RestartAll returns the advice to restart containers in the given order.
func RestartAll(containers ...Container) Advice {
	var names, autoRemoved, commands, cautions []string
	for _, c := range containers {
		if IsTask(c.Name) {
			commands = appendOnce(commands, replaceTask(c.Name))
			cautions = appendOnce(cautions, taskCaution)
			continue
		}
		names = append(names, c.Name)
		if c.AutoRemove {
			autoRemoved = append(autoRemoved, c.Name)
		}
		if c.Uninspected {
			cautions = appendOnce(cautions, autoRemoveCaution)
		}
	}
	if len(names) > 0 {
		commands = slices.Insert(commands, 0, "docker restart "+strings.Join(names, " "))
	}
	advice := Advice{Command: strings.Join(commands, " && "), Caution: strings.Join(cautions, "; ")}
	if len(autoRemoved) > 0 {
		advice.First = "save your data with docker cp before you restart " + strings.Join(autoRemoved, ", ") +
			": with --rm, a failed start deletes a container and its anonymous volumes"
	}
	return advice
}

func appendOnce(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
