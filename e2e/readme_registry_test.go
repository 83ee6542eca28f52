//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/kernel/netdev"
	"github.com/weftnet/weft/internal/release"
)

// TestReadmeLeadsFromRegistryToSwarmService follows the README's links to the pages about a registry and a swarm.
func TestReadmeLeadsFromRegistryToSwarmService(t *testing.T) {
	t.Parallel()
	hosts, _ := newReaderHosts(t, 1)
	e := hosts[0]
	registry := startRegistry(t, e.Machine, "127.0.0.1:5000")
	pushPlugin(t, e, registry+"/weft:"+release.Version, harness.Suite.Bundle)
	// A swarm pulls a task's image, unless that is given by its ID.
	image := e.Must(t, "image", "inspect", "-f", "{{.ID}}", "nginx")
	service := "--no-resolve-image --stop-signal KILL " + image
	if netdev.CheckEgressRewrite() != nil {
		service = "--endpoint-mode dnsrr " + service // as the manual says for older kernels
	}
	local := strings.NewReplacer("REGISTRY", registry, "/var/run/docker.sock", e.Socket(), "nginx", service)
	const swarmManual = "../docs/swarm.md"
	r := &pageReader{t: t, one: e, blocks: []string{
		local.Replace(harness.CodeBlock(t, installPage, "docker plugin install")),
		local.Replace(harness.CodeBlock(t, swarmManual, "--alias weft-swarm")),
		local.Replace(harness.CodeBlock(t, swarmManual, "--name hello")),
	}}

	r.types("--alias weft ", e)
	r.wantText(runScript(t, e, installHost{e}.busEnv()+" weft install"), "already installed")
	runScript(t, e, harness.CodeBlock(t, readmePage, "--lan"))
	r.wantPageOnLAN(e.PlaceOf(t, "web", "lan").IPAddress)

	r.types("--alias weft-swarm", e)
	e.InitSwarm(t)
	r.typesAndRetries("docker service create", e, welcomePage)
	r.wantNoBlockLeft()

	e.Must(t, "service", "rm", "hello")
	e.Must(t, "rm", "-f", "web")
	hosts.Empty(t)
	removeSoon(t, e, "green")
	removeSoon(t, e, "lan")
	e.Must(t, "swarm", "leave", "--force")
}
