package main

import (
	"cmp"
	"context"

	"github.com/weftnet/weft/internal/displayname"
)

// withNames puts the names of networks and containers into a message, if Docker reports them in time.
func (p program) withNames(ctx context.Context, text string) string {
	if !displayname.Needed(text) {
		return text
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.nameTimeout, engineNameTimeout))
	defer cancel()
	e, err := p.queryNetworks(ctx)
	if err != nil {
		return text
	}
	named := e.DisplayNames().Replace(text)
	if !displayname.Needed(named) || e.ReadContainers(ctx, nil) != nil {
		return named
	}
	return e.DisplayNames().Replace(text)
}
