package daemon

import (
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/restore"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/ipam"
)

// NotRestored follows the results if a network was restored. The lost records alone knew which of these commands were used.
const NotRestored = "Docker knows only the options with which a network was created, so later changes are not restored; " +
	"if you used weft policy set, network antispoof, drain, expose, publish, or address reserve, pin or static, repeat those commands"

// DescribeRestore describes the result for a network, with a remedy for each failure.
func DescribeRestore(n restore.Network, res restore.Result, err error) (lines []string) {
	if err != nil {
		return []string{fmt.Sprintf("network %s: not restored: %v; then repeat this command, "+
			"or stop its containers, type docker network rm %s, and create it again", n.Name, err, n.Name)}
	}
	if res.Created || res.Running > 0 {
		line := fmt.Sprintf("network %s: restored, with %d running containers", n.Name, res.Running)
		if res.Created && n.Scope == "swarm" {
			line += "; if this host leads the swarm, restart Docker: it then repeats which addresses the tasks on all nodes have"
		}
		lines = append(lines, line)
	}
	for _, l := range slices.Concat(res.Changed, res.Failed) {
		lines = append(lines, fmt.Sprintf("network %s: %s", n.Name, l))
	}
	return lines
}

// newRestorer returns the Restorer, which recreates networks that the plugin has lost.
func (d *daemon) newRestorer() *restore.Restorer {
	name, _ := os.Hostname() // Recovery fails if the host name cannot be read, so the error is reported there.
	return &restore.Restorer{Call: d.mux.Call, HostName: name, NotePool: d.restoreSubnetOrder, Driver: func(tenant string) (restore.Driver, error) {
		p, err := d.recoveredComponents()
		if err != nil {
			return nil, err
		}
		return restoreDriver{Driver: p.driver, IPAM: p.ipam, tenant: tenant, endpointsLost: p.endpointsLost}, nil
	}}
}

// restoreDriver implements restore.Driver with the driver and the IPAM.
type restoreDriver struct {
	*driver.Driver
	*ipam.IPAM
	tenant        string
	endpointsLost bool
}

// HasPool implements restore.Driver.
func (r restoreDriver) HasPool(subnet netip.Prefix) bool {
	_, _, ours := r.Chosen(r.tenant, subnet, netip.Addr{})
	return ours
}

// HasAddress implements restore.Driver.
func (r restoreDriver) HasAddress(subnet netip.Prefix, a netip.Addr) bool {
	return r.IPAM.HasAddress(r.tenant, subnet, a)
}

// LostItsEndpoint implements restore.Driver.
func (r restoreDriver) LostItsEndpoint(poolID string, a netip.Prefix) bool {
	usedBy, _ := r.Used(r.tenant, a.Masked()) // The second result is false whenever endpoints are lost.
	return r.endpointsLost && usedBy(a.Addr()) == "" && r.AssignedHere(poolID, a.Addr())
}

// Expect implements restore.Driver.
func (r restoreDriver) Expect(subnet netip.Prefix) { r.IPAM.Expect(r.tenant, subnet) }
