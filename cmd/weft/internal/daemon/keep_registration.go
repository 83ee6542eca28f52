package daemon

import (
	"fmt"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/registration"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/internal/plugin"
)

// declineReason appears as an error in Docker's log.
const declineReason = "not a fault: weft is still registered, and declines to register again so that Docker remembers its containers"

// socketTable lists the unix sockets of the plugin's network namespace.
const socketTable = "/proc/thread-self/net/unix"

// engineRunning reports whether a dockerd has completed its start in this network namespace.
func engineRunning() bool { return len(registration.Engines(socketTable)) > 0 }

// keepRegistration makes the daemon decline to register if Docker still has the driver. It must run before the first
// call.
func (d *daemon) keepRegistration() {
	d.registration = registration.Open(registration.Config{
		State: d.settings.state, Identity: d.settings.registrationIdentity(), SocketTable: socketTable, Log: d.log,
	})
	d.mux.Decline(plugin.PathNetworkCapabilities, declineReason, d.registration.Decline)
}

// registrationIdentity returns the boot ID, the plugin's ID and the capabilities. It returns "" for a service, which
// Docker never registers twice, and for a swarm's plugin, which learns the node's address from each registration.
func (s Settings) registrationIdentity() string {
	if !s.managed || s.scope == scopeGlobal {
		return ""
	}
	boot, err := bootID()
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%s %s %+v", boot, managedPluginID(s.state), driver.Capabilities(false))
}
