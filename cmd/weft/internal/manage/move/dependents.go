package move

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/internal/engine"
)

// others returns the watch over the containers that are no members. One that has joined the network is a member now.
func (p *Plan) others() dependents.Watch {
	isMember := func(o dependents.Other) bool { return p.move.hasMember(o.ID) }
	isIdle := func(c engine.Container) bool { return !slices.Contains(p.move.running(), c.Name) }
	return dependents.Watch{
		Docker: p.options.Docker,
		Moved:  slices.DeleteFunc(slices.Clone(p.containers), isIdle),
		Others: slices.DeleteFunc(slices.Clone(p.move.Others), isMember),
	}
}
