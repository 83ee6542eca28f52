package kernel

import (
	"context"
	"errors"
	"fmt"

	"github.com/weftnet/weft/internal/datapath"
)

// Heartbeat exchanges heartbeats until ctx ends.
func (k *Kernel) Heartbeat(ctx context.Context, h datapath.Heartbeat) error {
	return k.lan.Heartbeat(ctx, h, k.tunnelIndexes)
}

// tunnelIndexes returns the indexes of the links that exist.
func (k *Kernel) tunnelIndexes(names []string) (map[int]string, error) {
	list := map[int]string{}
	for _, name := range names {
		index, err := k.links.Index(name)
		switch {
		case errors.Is(err, datapath.ErrAbsent): // about to be recreated
		case err != nil:
			return nil, fmt.Errorf("heartbeat: %w", err)
		default:
			list[index] = name
		}
	}
	return list, nil
}
