package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// checkServiceNames refuses a policy that would cut containers off, because it has their names or services in place
// of groups. If such names cut nothing, it returns a note instead.
func (p program) checkServiceNames(ctx context.Context, n matrix.Network, next policy.Policy) (note string, err error) {
	mistaken := p.mistakenNames(ctx, n, next)
	if mistaken.Cuts {
		return "", fmt.Errorf("network %s: the policy would cut containers off, so nothing was changed: %s", n.Title(), p.adviseGroups(mistaken))
	}
	return p.mistakenNamesNote(mistaken), nil
}

func (p program) mistakenNamesNote(m matrix.Mistaken) string {
	if len(m.Words) == 0 {
		return ""
	}
	return "# " + p.adviseGroups(m) + "\n"
}

// mistakenNames finds the groups of a policy that are names of the network's containers or services. If Docker does
// not answer, only the names that the plugin knows count.
func (p program) mistakenNames(ctx context.Context, n matrix.Network, next policy.Policy) matrix.Mistaken {
	changed := n
	changed.Policy = next.String()
	if empty, _ := changed.Empty(); len(empty) == 0 {
		return matrix.Mistaken{}
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.nameTimeout, engineNameTimeout))
	defer cancel()
	services := map[string]matrix.Service{}
	e, err := p.queryNetworks(ctx)
	if err == nil {
		err = e.ReadContainers(ctx, engine.Filter{"network": {n.ID}})
	}
	if err == nil {
		for _, c := range e.Containers {
			for _, endpoint := range c.Endpoints {
				if endpoint.ID != "" { // A stopped container has no endpoint, and neither has one of another host.
					services[endpoint.ID] = matrix.Service{Project: c.Project.Name, Name: c.Service}
				}
			}
		}
	}
	return n.MistakenNames(next, services)
}

// adviseGroups says how the rules can name the containers that they mean.
func (p program) adviseGroups(m matrix.Mistaken) string {
	problem := "rules name groups, not services or containers such as " + strings.Join(m.Words, ", ")
	if !m.Ungrouped {
		return problem + "; write their groups instead: " + terminal.Printable(strings.Join(m.Instead, ", "))
	}
	return fmt.Sprintf("%s; run `%sweft policy init` in the Compose project's directory and recreate the containers, "+
		"or give each container the option group", problem, p.sudo())
}
