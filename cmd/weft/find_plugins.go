package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// socketsFlags adds the flags that select plugins to a flag set of c. It returns a function that finds the plugins'
// sockets once the flags are parsed.
func (p program) socketsFlags(c *cobra.Command, fs *pflag.FlagSet) func() ([]string, error) {
	socket := fs.String("socket", "", "socket of the plugin (default: found automatically)")
	state := fs.String("state", "", "the plugin's state directory (default: found automatically)")
	instance := fs.String("instance", "", "which plugin, if there are several: its name in docker plugin ls, or its instance in weft status")
	find := func(ctx context.Context) ([]string, error) {
		switch {
		case *socket != "":
			return p.selectInstance(ctx, []string{*socket}, *instance)
		case *instance != "" && *state == "":
			return p.findInstance(ctx, *instance)
		}
		sockets, err := p.findSockets(ctx, *state)
		if err != nil {
			return nil, err
		}
		return p.selectInstance(ctx, sockets, *instance)
	}
	return func() ([]string, error) {
		ctx := c.Root().Context() // If c is a group of commands, it has no context of its own.
		sockets, err := find(ctx)
		return sockets, steps.OrInterrupted(ctx, err)
	}
}

// findInstance looks for a plugin in all engines of this host. If several have that name, the chosen engine decides.
func (p program) findInstance(ctx context.Context, instance string) ([]string, error) {
	all, err := p.socketsIn(ctx, p.allDataRoots(ctx))
	if err != nil {
		return nil, err
	}
	selected, err := p.selectInstance(ctx, all, instance)
	if !errors.As(err, new(usageError)) {
		return selected, err
	}
	own, _ := p.findSockets(ctx, "") // The first error says more, because it lists all plugins.
	if selected, ownErr := p.selectInstance(ctx, own, instance); ownErr == nil {
		return selected, nil
	}
	return nil, err
}

// selectInstance returns the socket that --instance names, or all of them without that flag.
func (p program) selectInstance(ctx context.Context, sockets []string, instance string) ([]string, error) {
	if instance == "" {
		return sockets, nil
	}
	names, slow := p.instances(ctx, sockets)
	i := slices.Index(names, instance)
	if i < 0 {
		i = indexOfPlugin(sockets, instance)
	}
	if i < 0 && slow != nil {
		return nil, slow
	}
	if i < 0 {
		return nil, usageErrorf("--instance %s: no such plugin on this host, or more than one; choose from %s", instance, strings.Join(names, ", "))
	}
	return sockets[i : i+1], nil
}

// indexOfPlugin returns the index of the socket of the managed plugin with a name. It returns -1 if there is none, or
// if several engines have one.
func indexOfPlugin(sockets []string, name string) int {
	hasName := func(socket string) bool {
		plugin, err := engine.ReadPlugin(filepath.Dir(filepath.Dir(socket)))
		return err == nil && (plugin.Name == name || plugin.Name == name+":latest")
	}
	i := slices.IndexFunc(sockets, hasName)
	if slices.ContainsFunc(sockets[i+1:], hasName) {
		return -1
	}
	return i
}

// instances returns the instance name of the plugin behind each socket. It returns the socket's path instead if the
// plugin does not respond, or if two plugins have the same name.
// slow is the error of a plugin that has not responded in time.
func (p program) instances(ctx context.Context, sockets []string) (names []string, slow error) {
	for _, s := range sockets {
		h, err := p.fetchStatus(ctx, s)
		if errors.Is(err, admin.ErrSlow) {
			slow = err
		}
		if err != nil {
			names = append(names, s)
			continue
		}
		names = append(names, cmp.Or(h.Instance, datapath.DefaultInstance))
	}
	said := slices.Clone(names)
	for i, name := range said {
		if first := slices.Index(said, name); first < i {
			names[first], names[i] = sockets[first], sockets[i]
		}
	}
	return names, slow
}

// socketFlags is socketsFlags for commands that address exactly one plugin.
func (p program) socketFlags(c *cobra.Command, fs *pflag.FlagSet) func() (string, error) {
	return p.oneSocket(c, p.socketsFlags(c, fs))
}

// oneSocket returns a function that fails if find returns several sockets.
func (p program) oneSocket(c *cobra.Command, find func() ([]string, error)) func() (string, error) {
	return func() (string, error) {
		sockets, err := find()
		if err == nil && len(sockets) > 1 {
			names, _ := p.instances(c.Root().Context(), sockets) // A slow plugin is listed by its socket.
			err = fmt.Errorf("there are several plugins; choose one with --instance: %s", strings.Join(names, ", "))
		}
		if err != nil {
			return "", err
		}
		return sockets[0], nil
	}
}

// preferLocal returns a function that leaves out the sockets of a swarm's plugins, unless find returns no others.
func preferLocal(find func() ([]string, error)) func() ([]string, error) {
	return func() ([]string, error) {
		sockets, err := find()
		local := slices.DeleteFunc(slices.Clone(sockets), isSwarmPlugin)
		if len(local) == 0 {
			return sockets, err
		}
		return local, err
	}
}

// isSwarmPlugin reports whether a socket belongs to a managed plugin with SCOPE=global.
func isSwarmPlugin(socket string) bool {
	plugin, err := engine.ReadPlugin(filepath.Dir(filepath.Dir(socket)))
	return err == nil && install.Plugin{Settings: plugin.Settings}.ForSwarm()
}

// findSockets returns the plugins' admin sockets. With a state directory, it returns the socket in that directory,
// whether a plugin listens or not.
func (p program) findSockets(ctx context.Context, state string) ([]string, error) {
	if state != "" {
		return []string{filepath.Join(state, daemon.AdminSocket)}, nil
	}
	return p.socketsIn(ctx, p.dataRoots(ctx))
}

// socketsIn searches engines' data directories (managed plugins) and the default state directories (an unmanaged
// plugin, or the inside of a managed one).
func (p program) socketsIn(ctx context.Context, roots []string) ([]string, error) {
	own := filepath.Join(p.hostPath(daemon.DefaultState), daemon.AdminSocket)
	found, err := filepath.Glob(p.hostPath(daemon.DefaultState) + "*/" + daemon.AdminSocket) // The glob also matches the directories of other instances.
	if err != nil {
		return nil, fmt.Errorf("look for %s: %w", own, err)
	}
	question := "is the plugin enabled?"
	managed, err := managedSockets(roots)
	if err == nil && len(found) == 0 && len(managed) == 0 && p.superuser {
		// The engine may be busy, and the only one that knows its directory.
		client, _ := p.dockerClient() // After an error, the client has no socket, and Root fails.
		root, rootErr := client.Root(ctx, cmp.Or(p.nameTimeout, engine.CommandTimeout))
		if errors.Is(rootErr, engine.ErrSlow) {
			return nil, fmt.Errorf("look for the plugin: %w", rootErr)
		}
		if rootErr == nil {
			roots = []string{root}
			managed, err = managedSockets(roots)
		} else {
			question = "is Docker running?"
		}
	}
	if err != nil {
		return nil, err
	}
	found = p.trustedSockets(append(found, managed...))
	switch {
	case len(found) > 0:
		return found, nil
	case !p.superuser:
		return nil, fmt.Errorf("%w; repeat the command with sudo", errNeedsRoot)
	}
	pattern := managedSocketPattern(roots[len(roots)-1])
	return nil, fmt.Errorf("no plugin found at %s or %s: %s if the engine's data is elsewhere, use --socket", own, pattern, question)
}

// managedSockets returns the admin sockets of the managed plugins in engines' data directories.
func managedSockets(roots []string) (found []string, err error) {
	for _, root := range roots {
		pattern := managedSocketPattern(root)
		list, err := filepath.Glob(pattern)
		if err != nil {
			return nil, fmt.Errorf("look for %s: %w", pattern, err)
		}
		found = append(found, list...)
	}
	return found, nil
}

func managedSocketPattern(root string) string {
	return filepath.Join(root, "plugins", "*", "propagated-mount", daemon.AdminSocket)
}

// errNeedsRoot means that the user cannot look into the directories with the plugins' sockets.
var errNeedsRoot = errors.New("only root can query the plugin")

// defaultDataRoot is the engine's default data directory, which has the states of managed plugins.
const defaultDataRoot = "/var/lib/docker"

// chosenEngineTimeout limits the wait for the data directory of a chosen engine. Commands must also work while it hangs.
const chosenEngineTimeout = 5 * time.Second

// dataRoots returns the data directory of the engine that DOCKER_HOST or a context names. If none is named, or it does
// not respond, it returns those of all engines on this host.
func (p program) dataRoots(ctx context.Context) []string {
	socket, _ := engine.Chosen(p.env) // A command that needs the engine reports the error.
	if socket == "" {
		return p.allDataRoots(ctx)
	}
	root, err := engine.NewClient(socket).Root(ctx, cmp.Or(p.nameTimeout, chosenEngineTimeout))
	if err != nil {
		return p.allDataRoots(ctx)
	}
	return []string{root}
}

func (p program) allDataRoots(ctx context.Context) []string {
	client, _ := p.dockerClient() // After an error, the client has no socket, and Roots finds the directories without it.
	list := client.Roots(ctx, p.hostPath("/etc/docker/daemon.json"), p.hostPath("/proc"))
	list = append(list, p.hostPath(defaultDataRoot))
	for i, root := range list { // /var/lib/docker may be a symlink to the engine's directory
		if real, err := filepath.EvalSymlinks(root); err == nil {
			list[i] = real
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// trustedSockets returns the sockets that belong to root or the calling user, and reports the others.
func (p program) trustedSockets(sockets []string) (list []string) {
	for _, s := range sockets {
		info, err := os.Stat(s)
		if err != nil {
			continue // The socket was deleted after it was found.
		}
		if st, ok := info.Sys().(*syscall.Stat_t); !ok || st.Uid != 0 && int(st.Uid) != os.Geteuid() {
			_, _ = fmt.Fprintf(p.err, "weft: %s is skipped: it does not belong to root; use --socket to use it anyway\n", terminal.Printable(s))
			continue
		}
		list = append(list, s)
	}
	return list
}
