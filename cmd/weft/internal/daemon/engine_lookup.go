package daemon

import (
	"context"
	"os"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/overlay"
)

// engineSocket is where the engine's socket appears in the plugin, if the user mounts it: see plugin.json.
const engineSocket = "/engine.sock"

// hasEngineSocket reports whether the engine's socket is mounted. Only the engine knows service addresses and
// container names.
func hasEngineSocket() bool {
	f, err := os.Stat(engineSocket)
	return err == nil && f.Mode()&os.ModeSocket != 0
}

// lookupTasks queries Docker for the service tasks on a network. No call from Docker to the plugin waits for this
// query.
func lookupTasks(ctx context.Context, network string) (map[string]overlay.Task, error) {
	services, err := engine.NewClient(engineSocket).Services(ctx, network)
	all := map[string]overlay.Task{}
	for _, s := range services {
		for _, t := range s.Tasks {
			all[t.Endpoint] = overlay.Task{Service: s.Addr, Slot: t.Slot, ID: t.ID, Addr: t.Addr}
		}
	}
	return all, err
}

// watchTasks follows Docker's events for tasks that become healthy or are about to stop.
func watchTasks(ctx context.Context, healthy func(), stopping func(tasks []string)) error {
	return engine.NewClient(engineSocket).WatchTasks(ctx, healthy, stopping)
}

// newNameLookup returns a function that queries Docker for the names of the containers on a network.
func newNameLookup() func(ctx context.Context, network string) (map[string]overlay.Task, error) {
	known := engine.Names{Socket: engineSocket}
	return func(ctx context.Context, network string) (map[string]overlay.Task, error) {
		list, err := known.On(ctx, network)
		all := map[string]overlay.Task{}
		for _, c := range list {
			all[c.Endpoint] = overlay.Task{Container: c.ID, Names: c.Names, Network: c.Network}
		}
		return all, err
	}
}
