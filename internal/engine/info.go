package engine

import (
	"context"
	"slices"
	"strings"
)

// Info has fields of docker info.
type Info struct {
	ServerVersion   string
	OperatingSystem string
	DockerRootDir   string
	Containers      int
	SecurityOptions []string
	FirewallBackend struct{ Driver string } // empty if the engine does not report it
}

// Info describes the engine.
func (c Client) Info(ctx context.Context) (info Info, err error) {
	e := c.openSlow(newestAPI)
	defer e.client.CloseIdleConnections()
	err = e.get(ctx, "/info", &info)
	return info, adviseStart(err)
}

// Rootless reports whether the engine is rootless Docker.
func (i Info) Rootless() bool { return slices.Contains(i.SecurityOptions, "name=rootless") }

// Snap reports whether the engine is Docker's snap. Its data root can be moved, but it calls every host Ubuntu Core.
//
// Upstream: Docker 29.6.0: pkg/parsers/operatingsystem/operatingsystem_linux.go, GetOperatingSystem.
func (i Info) Snap() bool {
	return strings.HasPrefix(i.OperatingSystem, "Ubuntu Core") || strings.HasPrefix(i.DockerRootDir, "/var/snap/")
}
