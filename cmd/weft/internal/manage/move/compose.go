package move

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// Compose labels a network with a hash of its definition, and replaces one whose hash is wrong. Without the label, it
// ignores later edits. How it computes the hash depends on its version, so Compose itself creates a project's networks.
//
// It gets a file with only the networks, and one service without replicas. So it needs none of the project's images,
// secrets and variables, and has no reason to touch a container.
//
// Upstream: Compose 5.8.1: pkg/compose/reconcile.go, reconcileNetworks.

// Compose says how to create the networks of a project.
type Compose struct {
	Standalone bool           `json:",omitempty"` // Standalone means docker-compose, and not docker compose.
	Project    string         // Project is its name.
	Networks   map[string]any // Networks has the definitions as Compose's config prints them, by key.
}

// composeSteps returns the steps that create the networks of a project. One without containers gets them at its next up.
func (p *Plan) composeSteps() []steps.Step {
	if !p.HasContainers() {
		return nil
	}
	list := []steps.Step{{Line: "# have Compose create " + strings.Join(p.move.networkNames(), ", "), Do: p.runCompose}}
	if slices.ContainsFunc(p.move.Networks, func(r *replacement) bool { return r.Amends }) {
		list = append(list, steps.Step{Line: "# restore the subnets and bridge names that are in use", Do: p.amendNetworks})
	}
	return list
}

func (p *Plan) runCompose(ctx context.Context) error {
	c := p.move.Task.Compose
	service := "weft-" + strings.ToLower(rand.Text()) // Compose would remove the containers of a service with this name.
	settings := map[string]any{
		"image":    p.lastSeen[p.move.Members[0].ID].Image, // Compose 1 would pull an image that is missing.
		"networks": slices.Sorted(maps.Keys(c.Networks)),
	}
	if !c.Standalone {
		settings["pull_policy"] = "never" // With containerd's image store, a container can outlive its image.
	}
	text, err := json.Marshal(map[string]any{"services": map[string]any{service: settings}, "networks": c.Networks})
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "weft-move-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	file := filepath.Join(dir, "compose.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	program := p.options.Docker.CLI
	program.Dir, program.EndsWithCaller = dir, true
	// For this file, all containers of the project are orphans.
	program.Env = append(slices.Clone(program.Env), "COMPOSE_REMOVE_ORPHANS=false", "COMPOSE_IGNORE_ORPHANS=true", "COMPOSE_ENV_FILES=")
	args := []string{"compose", "-p", c.Project, "-f", file, "up", "--no-start", "--scale", service + "=0"}
	if c.Standalone {
		program.Name, args = "docker-compose", args[1:]
	}
	return program.Step(args...).Do(ctx)
}

// amendNetworks creates Compose's new networks again, with their labels, and with the planned subnets and bridge names.
// It removes all of them first, since one may have another's subnet.
func (p *Plan) amendNetworks(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	client := p.options.Docker
	var created []network
	if _, err := client.Inspect(ctx, engine.Networks, p.move.networkNames(), &created); err != nil {
		return err
	}
	var removals, creations []steps.Step
	for _, n := range created {
		r := p.move.replacementOf(n.Name)
		if !r.Amends {
			continue
		}
		removals = append(removals, client.Step("network", "rm", n.ID))
		n = n.successor()
		for _, subnet := range r.To.compared().Subnets() {
			if !slices.Contains(n.compared().Subnets(), subnet) { // Then the files have no subnet.
				n.IPAM.Config = r.To.IPAM.Config
			}
		}
		if bridge := r.To.Options[record.OptionBridgeName]; bridge != "" {
			n.Options[record.OptionBridgeName] = bridge
		}
		creations = append(creations, client.Step(n.createArgs()...))
	}
	for _, step := range slices.Concat(removals, creations) {
		if err := step.Do(ctx); err != nil {
			return err
		}
	}
	return nil
}
