package migrate

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// recordOthers notes the containers that run beside the project. Those of a killed run count too.
func (p *Plan) recordOthers(ctx context.Context) error {
	var earlier []dependents.Other
	if p.resumed != nil {
		earlier = p.resumed.Others
	}
	p.watch = dependents.Watch{Docker: p.options.Docker, Moved: p.running()}
	listed, err := p.options.Docker.ListContainers(ctx)
	if err != nil {
		return err
	}
	p.watch.Others, err = dependents.Record(ctx, p.options.Docker, listed, p.containers, earlier)
	return err
}

// restartDependents returns the step of a rollback that starts the dependents once the project runs again.
func (p *Plan) restartDependents(runner steps.Runner) steps.Step {
	await := func(ctx context.Context) error {
		p.watch.NewRecovery(runner).Await(ctx, compare.ProbeInterval, p.options.Wait)
		return nil // The last line names those that stay down.
	}
	return steps.Step{Do: await, Skip: p.isDown}
}

// withOthersDown adds the other containers that no longer run to the error, or else to the report.
func (p *Plan) withOthersDown(ctx context.Context, report []string, err error) ([]string, error) {
	down := p.watch.DescribeDown(context.WithoutCancel(ctx))
	switch {
	case down == "":
		return report, err
	case err != nil:
		return report, fmt.Errorf("%w; %s", err, down)
	}
	return append(report, "Warning: "+down), nil
}
