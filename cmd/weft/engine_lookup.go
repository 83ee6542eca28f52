package main

import (
	"context"
	"os"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/overlay"
)

// engineSocket is where the plugin finds the engine's socket, if the user lets it: see plugin.json.
const engineSocket = "/engine.sock"

// asksEngine reports whether weft may ask the engine. Only it knows the addresses of services, and the names of
// containers.
func asksEngine() bool {
	f, err := os.Stat(engineSocket)
	return err == nil && f.Mode()&os.ModeSocket != 0
}

// tasks asks the engine for the containers of services on a network. No call of the engine waits for this.
func tasks(ctx context.Context, network string) (map[string]overlay.Task, error) {
	services, err := engine.Services(ctx, engineSocket, network)
	all := map[string]overlay.Task{}
	for _, s := range services {
		for _, t := range s.Tasks {
			all[t.Endpoint] = overlay.Task{Service: s.Addr, Slot: t.Slot}
		}
	}
	return all, err
}

// names returns a function that asks the engine for the names of the containers on a network.
func names() func(ctx context.Context, network string) (map[string]overlay.Task, error) {
	known := engine.Names{Socket: engineSocket}
	return func(ctx context.Context, network string) (map[string]overlay.Task, error) {
		list, err := known.On(ctx, network)
		all := map[string]overlay.Task{}
		for _, c := range list {
			all[c.Endpoint] = overlay.Task{Container: c.Container, Names: c.Names, Network: c.Network}
		}
		return all, err
	}
}
