package install

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netmanager"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// managerTimeout limits a command to a network manager.
const managerTimeout = time.Minute

// Exclusions keeps the host's network managers off weft's links. A step that fails only warns: weft can be installed
// where /etc is read-only, and weft doctor then says what to write.
type Exclusions struct {
	Managers []netmanager.Manager
	Links    []netmanager.Link // Links are the present links that weft has named.
	// Configured names those of the Links that have an address or a route of another program.
	Configured  []string
	Uplinks     []string // Uplinks are the cards that have a default route.
	FirstPlugin bool     // FirstPlugin is set if no plugin of weft is installed yet.
	Warn        func(string)
}

// Install returns the steps for the running managers that would configure weft's links, or still do.
func (x Exclusions) Install() (list []steps.Step) {
	for _, m := range x.Managers {
		var own []steps.Step
		if m.NeedsExclusion() {
			if i := slices.IndexFunc(x.Uplinks, m.ExclusionCovers); i >= 0 {
				x.Warn(fmt.Sprintf("%s may still configure weft's interfaces: excluding them would also exclude your card %s; "+
					"give it a name that does not start with wf, and type weft install", m.Name, x.Uplinks[i]))
				continue
			}
			own = editSteps(m, m.Exclude)
		}
		// An earlier command may have been killed between the edit and the reload.
		unfinished := m.Running && (x.FirstPlugin || len(x.Configured) > 0) && hasExclusion(m)
		if len(own) == 0 && !unfinished {
			continue
		}
		own = slices.Concat(own, reloadSteps(m), x.releaseSteps(m))
		list = append(list, x.onlyWarning(m.Name+" may still configure weft's interfaces", own)...)
		list = append(list, x.onlyWarning("the router may lack the host's name until its lease is renewed", x.renewSteps(m))...)
	}
	return list
}

// Uninstall returns the steps that reverse those of Install, also for managers that no longer run. It keeps the
// exclusions while there are Links, such as those of another Docker's plugin.
func (x Exclusions) Uninstall() (list []steps.Step) {
	for _, m := range x.Managers {
		switch {
		case !hasExclusion(m):
		case len(x.Links) > 0:
			x.Warn(fmt.Sprintf("%s keeps the entry for weft's interfaces, because another instance has %s", m.File, x.Links[0].Name))
		default:
			own := slices.Concat(editSteps(m, m.Restore), reloadSteps(m))
			list = append(list, x.onlyWarning(m.Name+" keeps the entry for weft's interfaces", own)...)
		}
	}
	return list
}

func hasExclusion(m netmanager.Manager) bool { return len(editSteps(m, m.Restore)) > 0 }

// onlyWarning makes the first step that fails warn, and skips the later ones.
func (x Exclusions) onlyWarning(consequence string, list []steps.Step) []steps.Step {
	failed := false
	for i, step := range list {
		list[i].Skip = func(context.Context) bool { return failed }
		list[i].Do = func(ctx context.Context) error {
			if err := step.Do(ctx); err != nil {
				failed = true
				x.Warn(fmt.Sprintf("%s: %v", consequence, err))
			}
			return nil
		}
	}
	return list
}

// releaseSteps returns the steps that make a manager give up the links that it has taken already.
func (x Exclusions) releaseSteps(m netmanager.Manager) (list []steps.Step) {
	if m.Release == nil {
		return nil
	}
	for _, l := range x.Links {
		if m.Manages(l) || slices.Contains(x.Configured, l.Name) {
			// With several names in one command, dhcpcd would release all interfaces of the host.
			list = append(list, managerStep(slices.Concat(m.Release, []string{l.Name})))
		}
	}
	return list
}

// renewSteps returns the steps that take the host's name back from the leases that weft's links may have had.
func (x Exclusions) renewSteps(m netmanager.Manager) (list []steps.Step) {
	if m.Renew == nil || len(x.Links) == 0 {
		return nil
	}
	for _, card := range x.Uplinks {
		list = append(list, managerStep(slices.Concat(m.Renew, []string{card})))
	}
	return list
}

func reloadSteps(m netmanager.Manager) []steps.Step {
	if !m.Running || m.Reload == nil {
		return nil
	}
	return []steps.Step{managerStep(m.Reload)}
}

func managerStep(command []string) steps.Step {
	return steps.Step{Line: steps.Line(command[0], command[1:]...), Do: func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), managerTimeout)
		defer cancel()
		_, err := steps.Program{Name: command[0]}.Output(ctx, command[1:]...)
		return err
	}}
}

// editSteps returns the step that changes a manager's file, or none if the text would stay the same.
func editSteps(m netmanager.Manager, change func(string) string) []steps.Step {
	before, err := netmanager.ReadText(m.File)
	after := change(before)
	if err != nil || after == before {
		return nil // weft doctor reports an unreadable file.
	}
	undo := append([]steps.Step{writeStep(m.File, after, before)}, reloadSteps(m)...)
	return []steps.Step{writeStep(m.File, before, after).UndoneBy(undo...)}
}

// writeStep returns the step that replaces the text of a file. It removes a file that would be empty.
func writeStep(file, before, after string) steps.Step {
	return steps.Step{Line: describeEdit(file, before, after), Do: func(context.Context) error {
		current, err := netmanager.ReadText(file)
		switch {
		case err != nil, current == after:
			return err
		case current != before:
			return fmt.Errorf("%s has just been changed; repeat the command", file)
		case after == "" && !isSymlink(file):
			return safefile.Remove(file)
		}
		return safefile.Replace(file, []byte(after))
	}}
}

func isSymlink(file string) bool {
	_, err := os.Readlink(file)
	return err == nil
}

func describeEdit(file, before, after string) string {
	if after == "" {
		return steps.Line("rm", file)
	}
	if added := settingsOnlyIn(after, before); len(added) > 0 {
		return steps.Line("edit "+file+": write", added...)
	}
	return steps.Line("edit "+file+": remove", settingsOnlyIn(before, after)...)
}

// settingsOnlyIn returns the lines of a text that another one lacks, except comments.
func settingsOnlyIn(text, other string) (list []string) {
	otherLines := slices.Collect(strings.Lines(other))
	for line := range strings.Lines(text) {
		setting := strings.TrimSpace(line)
		if setting != "" && setting[0] != '#' && !slices.Contains(otherLines, line) {
			list = append(list, setting)
		}
	}
	return list
}
