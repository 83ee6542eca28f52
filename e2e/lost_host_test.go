//go:build e2e

package e2e

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// Both hosts lose power. The second one returns, and runs the database of the first.
func TestHostThatBootsAloneRunsLostHostsContainer(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "new containers on a host that boots alone")
	c := newBootCluster(t)
	for _, e := range []*harness.Engine{c.one, c.two} {
		weftSays(t, e, "network create blue --overlay", "blue")
		e.WeftNetwork(t, "lan", "-o", "mode=macvlan", "-o", "parent=lan0", "--ipam-opt", "space=lan",
			"--subnet", lan4, "--ip-range", lan4Range, "--gateway", harness.Client4)
	}
	c.one.Run(t, "db", "--network", "blue")
	c.runServer(t, "web", "blue")

	c.one.CutPower(t, func() {
		c.two.CutPower(t)
		c.wantServers(t)
		c.runServer(t, "db", "blue")
		db := c.two.Address(t, "db", "blue")
		c.two.Dials(t, "web", db, "db")

		err := c.two.TryRun("camera", "--rm", "--network", "lan")
		if err == nil || !strings.Contains(err.Error(), "start host "+c.one.Name) {
			t.Errorf("a new container on the LAN: %v", err)
		}
		if pools := weftSays(t, c.two, "status pools", ""); strings.Count(pools, "no new ones") != 1 {
			t.Errorf("want a note on the LAN's pool only:\n%s", pools)
		}

		weftSays(t, c.two, "address takeover "+c.one.Name+" --force", "has taken over")
		c.runServer(t, "cache", "blue")
		if got, want := c.two.Address(t, "cache", "blue"), addressAfter(db); got != want {
			t.Errorf("after the takeover, a container got %s, want %s", got, want)
		}
	})
	c.one.Must(t, "rm", "db")
	c.one.Run(t, "client", "--network", "blue")
	for _, s := range c.servers {
		c.one.Dials(t, "client", s.address, s.name)
	}
}

func addressAfter(address string) string { return netip.MustParseAddr(address).Next().String() }

func TestHostFromBackupYieldsNewAddressToItsOwner(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a host that boots alone from a backup")
	c := newBootCluster(t)
	for _, e := range []*harness.Engine{c.one, c.two} {
		weftSays(t, e, "network create blue --overlay", "blue")
	}
	c.one.Run(t, "client", "--network", "blue")
	c.runServer(t, "web", "blue")
	c.returnFromBackup(t, "db", addressAfter(c.servers[0].address))
}

// returnFromBackup moves the second host's next address to the first. The second one then boots alone with its earlier
// records, and gives that address to a new container.
func (c *bootCluster) returnFromBackup(t *testing.T, name, address string) {
	t.Helper()
	records := filepath.Join(c.two.State(t), "weft.db")
	backup := filepath.Join(t.TempDir(), "weft.db")
	c.two.RebootAfter(t, func() { c.two.Net(t, "cp", records, backup) })
	c.wantServers(t)
	c.one.Dials(t, "client", c.servers[0].address, c.servers[0].name)
	c.one.Run(t, "new-"+name, "--network", "blue", "--ip", address)
	c.two.CheckIdle(t)

	wire, port := c.two.LAN.Wire, "p-"+c.two.Name
	c.two.RebootAfter(t, func() {
		wire.Net(t, "ip", "link", "set", port, "nomaster")
		c.two.Net(t, "cp", backup, records)
	})
	c.two.Run(t, name, "--network", "blue")
	if got := c.two.Address(t, name, "blue"); got != address {
		t.Fatalf("%s got %s, so nothing competes for %s", name, got, address)
	}

	// The duplicate would echo datagrams too, but it would reset the connection.
	client := harness.Container{Engine: c.one, Name: "client"}
	stream := keeps(t, client, "stream", address+":80")
	flow := keeps(t, client, "flow", address+":53")
	stream.AwaitAnswer(t)
	flow.AwaitAnswer(t)
	wire.Net(t, "ip", "link", "set", port, "master", "sw0")
	c.wantCutOff(t, bootServer{name, "blue", address})
	c.two.Dials(t, c.servers[0].name, address, "new-"+name)
	stream.Finish(t, "the owner of a duplicate address")
	flow.CheckNoLoss(t)

	followDoctor(t, c.two, "address-lost", name)
	c.one.Dials(t, "client", c.two.Address(t, name, "blue"), name)
	c.two.CheckIdle(t)
}
