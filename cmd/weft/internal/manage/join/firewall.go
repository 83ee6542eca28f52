package join

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/overlay"
)

// firewalldTimeout limits the query whether firewalld runs.
const firewalldTimeout = 10 * time.Second

// Ports are the ports that the hosts of a cluster open to each other.
type Ports struct{ gossip, vxlan, encrypted uint16 }

// PortsOf returns the ports of the cluster that has this peer of a token.
func PortsOf(peer string) Ports {
	_, text := splitPeer(peer)
	port, _ := strconv.ParseUint(text, 10, 16) // The token's parser admits only digits.
	return Ports{gossip: uint16(port), vxlan: overlay.Port, encrypted: daemon.EncryptionPort(uint16(port))}
}

// String lists the ports for a message.
func (p Ports) String() string {
	return fmt.Sprintf("TCP %d and UDP %[1]d, %d and %d", p.gossip, p.vxlan, p.encrypted)
}

// OpenCommand returns the command that opens the ports in this host's firewall. It returns "" if neither
// ufw nor firewalld is active.
func (p Ports) OpenCommand(ctx context.Context, hasUFW bool, firewallCmd steps.Program) string {
	if hasUFW {
		return fmt.Sprintf("sudo ufw allow %d && sudo ufw allow %d,%d/udp", p.gossip, p.vxlan, p.encrypted)
	}
	ctx, cancel := context.WithTimeout(ctx, firewalldTimeout)
	defer cancel()
	if _, err := firewallCmd.Output(ctx, "--state"); err != nil {
		return ""
	}
	// Change both configurations, because a reload would delete the user's runtime rules.
	add := fmt.Sprintf("sudo firewall-cmd --add-port={%d/tcp,%[1]d/udp,%d/udp,%d/udp}", p.gossip, p.vxlan, p.encrypted)
	return add + " && " + add + " --permanent"
}
