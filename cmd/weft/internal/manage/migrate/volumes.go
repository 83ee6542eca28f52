package migrate

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/internal/engine"
)

// checkVolumes makes sure that no container starts with an empty volume in place of its data.
func (p *Plan) checkVolumes(ctx context.Context) error {
	all, err := p.options.Docker.ListAndInspect(context.WithoutCancel(ctx), p.config.filter(), p.config.owns)
	if err != nil {
		return err
	}
	now := p.byReplica(all)
	for _, c := range p.containers {
		successor := engine.Container{Name: c.Name, Mounts: now[replicaOf(c)].Mounts}
		if err := checkVolumes(successor, c.Mounts); err != nil {
			return err
		}
	}
	return nil
}

// checkVolumes returns an error if the container lacks a volume that its predecessor had.
func checkVolumes(c engine.Container, before []engine.Mount) error {
	for _, m := range before {
		same := func(n engine.Mount) bool { return n.Name == m.Name }
		if m.Type == "volume" && !slices.ContainsFunc(c.Mounts, same) {
			return fmt.Errorf("container %s: Compose did not keep its volume at %s; the data is still in the volume %s", c.Name, m.Destination, m.Name)
		}
	}
	return nil
}
