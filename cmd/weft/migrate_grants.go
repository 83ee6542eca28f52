package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// confirmGrants returns nil if no container needs allowed_addresses, or if the user agrees to them at a terminal.
// --yes does not stand for that answer, because a container chooses its addresses itself.
func (p program) confirmGrants(ctx context.Context, grants []compare.Grant, yes bool) error {
	if len(grants) == 0 {
		return nil
	}
	if i := slices.IndexFunc(grants, func(g compare.Grant) bool { return g.Obstacle != "" }); i >= 0 {
		g := grants[i]
		return fmt.Errorf("%s, and %s, so nothing was changed; to allow it yourself, first %s", g.Loss(), g.Obstacle, g.Remedy)
	}
	var losses, remedies []string
	for _, g := range grants {
		losses = append(losses, g.Loss())
		remedies = append(remedies, g.Remedy)
	}
	remedy := strings.Join(remedies, "; also ")
	if yes || !isTerminal(p.in) {
		return fmt.Errorf("%s, so nothing was changed; agree at a terminal, without --yes, or first %s", strings.Join(losses, ", and "), remedy)
	}
	if p.confirm(ctx, "Set allowed_addresses as listed above?") {
		return nil
	}
	return fmt.Errorf("nothing was changed; answer y, or with addresses of your choice, first %s", remedy)
}
