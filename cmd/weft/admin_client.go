package main

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hoststatus"
	"github.com/weftnet/weft/internal/admin"
)

// post sends a request to the plugin and decodes the response.
func (p program) post(ctx context.Context, find func() (string, error), path string, request, into any) error {
	socket, err := find()
	if err != nil {
		return err
	}
	return admin.Post(ctx, socket, path, request, into)
}

// postAndPrint sends a request to the plugin and prints its one-line reply.
func (p program) postAndPrint(ctx context.Context, find func() (string, error), path string, request any) error {
	var done string
	if err := p.post(ctx, find, path, request, &done); err != nil {
		return err
	}
	_, err := fmt.Fprintln(p.out, p.withNames(ctx, done))
	return err
}

// fetchStatus requests a plugin's status.
func (p program) fetchStatus(ctx context.Context, socket string) (hoststatus.Host, error) {
	h := hoststatus.Empty()
	if err := admin.Get(ctx, socket, admin.PathStatus, &h); err != nil {
		return h, err
	}
	if p.now != nil {
		h.Now = p.now()
	}
	return h, nil
}

// fetchNamedStatus finds the plugin, requests its status, and adds the network and container names from Docker.
func (p program) fetchNamedStatus(ctx context.Context, find func() (string, error)) (socket string, h hoststatus.Host, err error) {
	if socket, err = find(); err != nil {
		return socket, h, err
	}
	if h, err = p.fetchStatus(ctx, socket); err == nil {
		h.SetNames(p.engineNames(ctx))
	}
	return socket, h, err
}
