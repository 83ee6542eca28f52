package move

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/handover"
)

// leaveClosed makes an update open only what is open now. The journal may be older than a `weft unpublish` or a
// `weft expose --remove`, and nothing tells these from the work of a killed run. While the network is missing, neither
// command can have been typed.
func (p *Plan) leaveClosed(ctx context.Context) error {
	if !p.Updates() {
		return nil
	}
	name := p.updated().name()
	id, err := p.presentID(ctx, name)
	if id == "" {
		return err
	}
	now, err := p.export(ctx, handover.ExportRequest{Network: id, Removing: true})
	if now == nil {
		return err
	}
	if len(now.State.HostAddrs) == 0 && len(p.move.Handover.HostAddrs) > 0 {
		p.warnClosed("this host's address on "+name, p.exposeCommand())
		p.move.Handover.HostAddrs = nil
	}
	stillOpen := map[string][]string{}
	for _, m := range p.move.Members {
		e, attached := m.Endpoints[name]
		if !attached {
			continue
		}
		present := p.lastSeen[m.ID].Endpoint(name).ID
		open := now.UnsavedPorts[present]
		for _, port := range p.move.UnsavedPorts[e.ID] {
			if !slices.Contains(open, port) {
				p.warnClosed("the port "+port+" of "+m.Name, p.options.Sudo+steps.Line("weft publish", m.Name, port))
			}
		}
		if len(open) > 0 {
			e.ID = present
			m.Endpoints[name] = e
			stillOpen[present] = open
		}
	}
	p.move.UnsavedPorts = stillOpen
	return nil
}

func (p *Plan) warnClosed(what, command string) {
	p.warnings = append(p.warnings, fmt.Sprintf("Warning: %s was closed already, and stays closed; to open it again, type: %s", what, command))
}

// unsavedPorts returns the ports of `weft publish` that end when a member stops, because the plugin cannot save them.
func (j journal) unsavedPorts(m member) []string {
	if j.Handover == nil {
		return nil
	}
	return j.UnsavedPorts[m.Endpoints[j.Networks[0].name()].ID]
}

// publishSteps returns the steps that open the unsaved ports of started members again.
func (p *Plan) publishSteps(members []member) (list []steps.Step) {
	for _, m := range members {
		if len(p.move.unsavedPorts(m)) == 0 {
			continue
		}
		words := append([]string{m.Name}, p.move.unsavedPorts(m)...)
		line := steps.Line("weft publish", words...)
		publish := func(ctx context.Context) error {
			p.unpublished[line] = p.options.Publish(ctx, words)
			return nil
		}
		list = append(list, steps.Step{Line: line, Do: publish})
	}
	return list
}

// closedPorts returns a line for each port of `weft publish` that could not be opened again, or that a changed option
// keeps closed.
func (p *Plan) closedPorts(ctx context.Context) (lines []string) {
	if !p.Updates() {
		return nil
	}
	for line, err := range p.unpublished {
		if err != nil {
			lines = append(lines, fmt.Sprintf("Warning: `%s` failed: %v", line, err))
		}
	}
	id, _ := p.presentID(ctx, p.updated().name()) // If a query fails, weft status still shows these ports.
	endpoints, _ := p.options.Endpoints(ctx)
	for _, e := range endpoints {
		if e.Network != id {
			continue
		}
		for _, w := range e.BlockedPorts {
			lines = append(lines, fmt.Sprintf("Warning: %s stays closed, because %s; to open it, repeat its weft publish", w.Port, w.Reason))
		}
	}
	slices.Sort(lines)
	return lines
}
