package migrate

import "context"

// findStoppedPlugins finds the disabled or removed plugins of the networks that move back.
func (p *Plan) findStoppedPlugins(ctx context.Context) error {
	if !p.options.Undo {
		return nil
	}
	drivers := map[string]bool{}
	for _, name := range p.moving {
		drivers[p.networks[name].Driver] = true
	}
	for _, driver := range sortedKeys(drivers) {
		if err := p.stoppedPlugins.Add(ctx, p.options.Docker, driver); err != nil {
			return err
		}
	}
	p.notes = append(p.notes, p.stoppedPlugins.Notes...)
	return nil
}
