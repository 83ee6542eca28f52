package main

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/overview"
)

// post sends a request to the plugin and decodes its answer.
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
	_, err := fmt.Fprintln(p.out, done)
	return err
}

// fetchStatus requests a plugin's status.
func (p program) fetchStatus(ctx context.Context, socket string) (overview.Host, error) {
	h := overview.Empty()
	if err := admin.Get(ctx, socket, admin.PathStatus, &h); err != nil {
		return h, err
	}
	if p.now != nil {
		h.Now = p.now()
	}
	return h, nil
}

// fetchNamedStatus finds the plugin, and requests its status with the engine's names.
func (p program) fetchNamedStatus(ctx context.Context, find func() (string, error)) (socket string, h overview.Host, err error) {
	if socket, err = find(); err != nil {
		return socket, h, err
	}
	if h, err = p.fetchStatus(ctx, socket); err == nil {
		h.SetNames(p.engineNames(ctx))
	}
	return socket, h, err
}
