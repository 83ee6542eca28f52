//go:build e2e

package e2e

import (
	"os"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The task is on a weft network and on Docker's ingress network, whose traffic must pass weft's firewall on both nodes.
func TestSwarmIngressPortAnswersOnEveryNode(t *testing.T) {
	harness.OnlyNightly(t, "a swarm with a published port")
	if _, err := os.Stat("/proc/net/ip_vs"); err != nil {
		netnstest.Lacks(t, "IPVS", err)
	}
	t.Parallel()
	nodes := harness.NewMembers(t, 2)
	manager, worker := nodes[0], nodes[1]
	manager.InitSwarm(t)
	manager.Must(t, "swarm", "update", "--dispatcher-heartbeat", "1m") // an emulated node may miss shorter ones
	worker.JoinSwarm(t, manager, "worker")
	for _, e := range nodes {
		e.InstallPlugin(t, "SCOPE=global", "engine.source="+e.Socket())
	}
	manager.WeftNetwork(t, "green", "--subnet", "10.45.0.0/16")
	manager.GlobalService(t, "client", "green")
	manager.GlobalService(t, "web", "green", "--publish", "8080:80", "--constraint", "node.role==worker")
	clients := nodes.Tasks(t, "client", "green")
	harness.Members{worker}.Tasks(t, "web", "green")

	for i, e := range nodes {
		forwardInIngressSandbox(t, e)
		e.Sees(t, e.LAN.Client, e.VTEP()+":8080", worker.Name)
		e.Finds(t, clients[i].Container, "web")
	}

	manager.Must(t, "service", "rm", "web", "client")
	nodes.Disband(t)
}

// forwardInIngressSandbox turns IP forwarding on for Docker's load balancer. Its namespace inherits that from the
// kernel's first one, which on a real host is the engine's own.
func forwardInIngressSandbox(t *testing.T, e *harness.Engine) {
	t.Helper()
	waittest.For(t, "the ingress sandbox of "+e.Name, func() error {
		_, err := harness.Output(e.Inside("nsenter", "--net=/run/docker/netns/ingress_sbox", "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"))
		return err
	})
}
