// Package docker is how commands reach Docker: one client, the lock of a plugin, and the journals of unfinished changes.
//
// All queries use the API, and so do the steps that restart or remove a plugin. The docker program runs only the
// changes for which it has work of its own: it packs a bundle, turns flags into requests, and starts Compose. Either
// kind of step is shown as the command that a user would type.
//
// Entry points: [NewClient], [LockPlugin], [Client.LockJournal], [ReadJournal].
package docker

import (
	"context"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Client queries and changes one engine.
type Client struct {
	engine.Client
	// CLI is the docker program, directed at the same engine. A host needs it only if a command runs it.
	CLI steps.Program
}

// NewClient returns a client of the engine behind a socket.
func NewClient(socket string) Client {
	return Client{
		Client: engine.NewClient(socket),
		CLI:    steps.Program{Name: "docker", Env: []string{"DOCKER_HOST=unix://" + socket, "DOCKER_CONTEXT="}},
	}
}

// Step returns a step that runs the docker program.
func (c Client) Step(args ...string) steps.Step { return c.CLI.Step(args...) }

// APIStep returns a call of the API as a step that shows the equivalent arguments of docker. An interrupt does not
// cancel the call, because the engine would complete it anyway.
func APIStep(call func(context.Context) error, args ...string) steps.Step {
	do := func(ctx context.Context) error { return call(context.WithoutCancel(ctx)) }
	return steps.Step{Line: steps.Line("docker", args...), Do: do}
}

// ConnectStep returns a step that connects a container with all of an endpoint's settings.
func (c Client) ConnectStep(container string, e engine.Endpoint) steps.Step {
	program, args := e.ConnectCommand(c.Socket, container)
	if program == "docker" {
		return c.Step(args...)
	}
	connect := func(ctx context.Context) error { return c.Connect(context.WithoutCancel(ctx), container, e) }
	return steps.Step{Line: steps.Line(program, args...), Do: connect}
}
