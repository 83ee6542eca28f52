package main

import (
	"context"
	"fmt"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/supervise"
)

// post sends a request to the plugin and decodes the response.
func (p program) post(ctx context.Context, find func() (string, error), path string, request, into any) error {
	socket, err := find()
	if err != nil {
		return err
	}
	return p.adviseFor(socket, admin.Post(ctx, socket, path, request, into))
}

// postAndPrint sends a request to the plugin and prints its one-line reply.
func (p program) postAndPrint(ctx context.Context, find func() (string, error), path string, request any) error {
	socket, err := find()
	if err != nil {
		return err
	}
	var done string
	if err := admin.Post(ctx, socket, path, request, &done); err != nil {
		return p.adviseFor(socket, err)
	}
	_, err = fmt.Fprintln(p.out, p.installationAt(socket, "").Adapt(p.withNames(ctx, done)))
	return err
}

// fetchStatus requests a plugin's status.
func (p program) fetchStatus(ctx context.Context, socket string) (hoststatus.Host, error) {
	h := hoststatus.Empty()
	h.Phase = "" // Commands wait only for a plugin that says that it is recovering.
	err := admin.Get(ctx, socket, admin.PathStatus, &h)
	h.Installation = p.installationAt(socket, h.Instance)
	if err != nil {
		return h, err
	}
	if p.now != nil {
		h.Now = p.now()
	}
	return h, nil
}

// fetchRecoveredStatus is fetchStatus for commands that look something up. It waits for a plugin that is starting,
// whose status is still empty.
func (p program) fetchRecoveredStatus(ctx context.Context, socket string) (hoststatus.Host, error) {
	deadline := time.Now().Add(startTimeout)
	for {
		h, err := p.fetchStatus(ctx, socket)
		if err != nil || h.Phase != hoststatus.Recovering {
			return h, err
		}
		if time.Now().After(deadline) || !supervise.Sleep(ctx, 100*time.Millisecond) {
			return h, fmt.Errorf("%w; see weft logs", admin.ErrStarting)
		}
	}
}

// fetchNamedStatus finds the plugin, requests its status, and adds the names of its networks from Docker. words are
// the names or IDs of the networks that the command will look up.
func (p program) fetchNamedStatus(ctx context.Context, find func() (string, error), words ...string) (socket string, h hoststatus.Host, err error) {
	if socket, err = find(); err != nil {
		return socket, h, err
	}
	if h, err = p.fetchRecoveredStatus(ctx, socket); err != nil {
		return socket, h, err
	}
	var ids []string
	for _, n := range h.Networks {
		ids = append(ids, n.ID)
	}
	networks, err := p.networkNames(ctx, needsNames(words, ids))
	h.SetNames(networks, nil)
	return socket, h, err
}

// addContainerNames adds the names of containers to a status, if Docker reports them in time.
func (p program) addContainerNames(ctx context.Context, h *hoststatus.Host) error {
	containers, err := p.containerNamesOn(ctx, false, "")
	h.SetContainerNames(containers)
	return err
}
