package main

import (
	"cmp"
	"context"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// installationAt returns how the plugin with an admin socket is installed. It reads only files, because the plugin and
// the engine may be down. instance is the plugin's setting INSTANCE, if that is known.
func (p program) installationAt(socket, instance string) remedy.Installation {
	in := remedy.Installation{Service: true}
	dataRoot := p.hostPath(defaultDataRoot)
	if state := filepath.Dir(socket); filepath.Base(state) == "propagated-mount" {
		dir := filepath.Dir(state)
		plugin, _ := engine.ReadPlugin(dir) // Without a name, advice is for the default one.
		in = remedy.Installation{Plugin: plugin.Name}
		dataRoot = filepath.Dir(filepath.Dir(dir))
	}
	managed, _ := managedSockets([]string{dataRoot}) // Both searches fail only for a malformed pattern.
	services, _ := filepath.Glob(p.hostPath(daemon.DefaultState) + "*/" + daemon.AdminSocket)
	if len(managed)+len(services) > 1 {
		in.Instance = cmp.Or(instance, in.Plugin)
	}
	return in
}

// adviseFor returns a plugin's error with commands that suit its installation.
func (p program) adviseFor(socket string, err error) error {
	if err == nil {
		return nil
	}
	return adaptedError{error: err, installation: p.installationAt(socket, "")}
}

type adaptedError struct {
	error
	installation remedy.Installation
}

func (e adaptedError) Error() string { return e.installation.Adapt(e.error.Error()) }
func (e adaptedError) Unwrap() error { return e.error }

// installationWith returns the installation of the plugin that has an endpoint with the first possible one of the
// addresses, or else that of the first plugin.
func installationWith(plugins []hoststatus.Host, addrs ...netip.Addr) remedy.Installation {
	for _, a := range addrs {
		hasAddress := func(e status.Endpoint) bool {
			return slices.ContainsFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr() == a })
		}
		for _, h := range plugins {
			if slices.ContainsFunc(h.Endpoints, hasAddress) {
				return h.Installation
			}
		}
	}
	if len(plugins) == 0 {
		return remedy.Installation{}
	}
	return plugins[0].Installation
}

// withComposeFiles completes the commands of Compose in an error.
func (p program) withComposeFiles(ctx context.Context, text string) string {
	return project.CompleteCommands(text, func() *engine.Engine {
		e, err := p.queryEngine(ctx)
		if err != nil {
			return nil
		}
		return e
	})
}
