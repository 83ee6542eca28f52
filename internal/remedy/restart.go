package remedy

import (
	"regexp"
	"slices"
	"strings"
)

// taskName matches SERVICE.SLOT.TASK, and SERVICE.NODE.TASK of a global service. The plugin sees no labels.
var taskName = regexp.MustCompile(`^([a-zA-Z0-9][\w-]*)\.(?:\d+|[a-z0-9]{25})\.[a-z0-9]{25}$`)

// IsTask reports whether a container's name is that of a swarm's task.
func IsTask(name string) bool { return taskName.MatchString(name) }

// replaceTask returns the command that replaces the tasks of a task's service. After docker stop, the swarm would not
// start another one under every restart condition.
func replaceTask(name string) string {
	return "docker service update --force " + taskName.FindStringSubmatch(name)[1]
}

// Start returns the command that brings a stopped container back.
func Start(name string) string {
	if IsTask(name) {
		return replaceTask(name)
	}
	return "docker start " + name
}

// Caution follows a docker restart if it is unknown whether the container has --rm.
const Caution = " (if it was started with --rm, save its data first)"

// Restart returns the advice to restart a container that may have --rm.
func Restart(name string) string {
	if IsTask(name) {
		return replaceTask(name)
	}
	return "docker restart " + name + Caution
}

// Container is a container of which it is known whether it has --rm.
type Container struct {
	Name       string
	AutoRemove bool
}

// RestartAll returns the advice to restart containers in the given order. Those with --rm are in no command.
func RestartAll(containers ...Container) string {
	var ordinary, autoRemoved, commands []string
	for _, c := range containers {
		switch {
		case c.AutoRemove:
			autoRemoved = append(autoRemoved, c.Name)
		case !IsTask(c.Name):
			ordinary = append(ordinary, c.Name)
		case !slices.Contains(commands, replaceTask(c.Name)):
			commands = append(commands, replaceTask(c.Name))
		}
	}
	if len(ordinary) > 0 {
		commands = slices.Insert(commands, 0, "docker restart "+strings.Join(ordinary, " "))
	}
	if len(autoRemoved) > 0 {
		commands = append(commands, "save your data with docker cp before you restart "+strings.Join(autoRemoved, ", ")+
			": with --rm, a failed start deletes a container and its anonymous volumes")
	}
	return strings.Join(commands, "; ")
}
