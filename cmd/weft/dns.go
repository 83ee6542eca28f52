package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/hostdns"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/resolver"
)

// dns implements `weft dns`.
func (p program) dns() *cobra.Command {
	c := &cobra.Command{
		Use: "dns [DOMAIN...]", Short: "Let this host find containers by name",
		Long: `Make this host's systemd-resolved or dnsmasq (also NetworkManager's) send domains to weft, also after a reboot,
and check that with a lookup. A domain is the name of a network with dns=true, that name with .internal, or a
domain of the option names below .test, .internal or .home.arpa. The network need not exist yet. Without a
domain, list those that are sent.`,
		Example: "  weft dns backend shop.test\n  weft dns --remove shop.test",
	}
	remove := c.Flags().Bool("remove", false, "stop resolving these domains through weft")
	instance := c.Flags().String("instance", datapath.DefaultInstance, "which plugin, if there are several: its name in docker plugin ls, or its setting INSTANCE")
	c.RunE = func(c *cobra.Command, words []string) error {
		var name string
		if c.Flags().Changed("instance") {
			name = p.instanceNamed(c.Context(), *instance)
		} else {
			name = p.defaultDNSInstance(c.Context())
		}
		if c.Context().Err() != nil { // The name may be a guess.
			return steps.Interrupted(c.Context())
		}
		in, err := datapath.InstanceOf(name)
		if err != nil {
			return usageErrorf("--instance: %v", err)
		}
		h := hostdns.Host{Root: p.root, Instance: in}
		domains, err := changeDomains(h.Domains(), words, *remove)
		if err == nil && len(words) > 0 {
			err = p.sendDomains(c.Context(), h, domains)
		}
		if err != nil {
			return err
		}
		if len(domains) == 0 {
			_, err = fmt.Fprintln(p.out, "this host resolves no domain through weft")
			return err
		}
		var checked, note string
		if len(words) > 0 {
			sockets, _ := p.findSockets(c.Context(), "") // If no plugin is found, the list is empty and the warning is printed.
			note = p.noDNSServerNote(c.Context(), sockets, in.Name)
		}
		if len(words) > 0 && !*remove {
			if checked, err = checkLookups(c.Context(), h, domains, note == ""); err != nil {
				return err
			}
			plugins, _ := p.installedPlugins(c.Context()) // A slow Docker has been reported above.
			note = noDockerSocketNote(plugins, in.Name) + note
		}
		_, err = fmt.Fprintf(p.out, "this host sends names below %s to weft at %s, which answers for networks with dns=true\n%s%s",
			strings.Join(domains, ", "), resolver.HostAddress(in), checked, note)
		return err
	}
	return c
}

// instanceNamed returns the instance that the name of an instance or of a plugin stands for. The plugin need not run.
func (p program) instanceNamed(ctx context.Context, name string) string {
	instance := name
	plugins, err := p.installedPlugins(ctx)
	if err != nil {
		p.noteAssumedInstance(name)
	}
	for _, plugin := range plugins {
		if plugin.Instance() == name {
			return name
		}
		if plugin.HasName(name) {
			instance = plugin.Instance()
		}
	}
	return instance
}

// defaultDNSInstance returns the instance of the only plugin. It returns the default instance if the host sends domains
// to that, or if the plugin is a swarm's, which serves no names.
func (p program) defaultDNSInstance(ctx context.Context) string {
	usual := hostdns.Host{Root: p.root, Instance: datapath.Instance{Name: datapath.DefaultInstance}}
	only, ok, err := p.onlyPlugin(ctx)
	if err != nil {
		p.noteAssumedInstance(datapath.DefaultInstance)
	}
	if !ok || only.ForSwarm() || len(usual.Domains()) > 0 {
		return datapath.DefaultInstance
	}
	return only.Instance()
}

func (p program) noteAssumedInstance(name string) {
	_, _ = fmt.Fprintf(p.err, "note: Docker is slow or hangs, so this is for the instance %q; --instance chooses another\n", name)
}

// checkLookups looks up a name below each domain, and returns a line with the result.
func checkLookups(ctx context.Context, h hostdns.Host, domains []string, pluginListens bool) (string, error) {
	defer progress.Begin(ctx, "checking lookups through the host's resolver").End()
	if !pluginListens {
		stop := h.ServeProbeNames(ctx)
		defer stop()
	}
	for _, domain := range domains {
		if err := h.CheckLookup(ctx, domain); err != nil {
			return "", err
		}
	}
	return "checked: a lookup below each domain reaches that address\n", nil
}

// noDNSServerNote returns a warning that lookups will time out, unless the instance runs and has a network with
// dns=true.
func (p program) noDNSServerNote(ctx context.Context, sockets []string, instance string) string {
	for _, s := range sockets {
		h, err := p.fetchRecoveredStatus(ctx, s)
		if errors.Is(err, admin.ErrSlow) {
			return err.Error() + "\n"
		}
		servesDNS := slices.ContainsFunc(h.Networks, func(n status.Network) bool { return n.Options["dns"] != "" })
		if err == nil && cmp.Or(h.Instance, datapath.DefaultInstance) == instance && servesDNS {
			return ""
		}
	}
	return "lookups of these names time out until the plugin runs and has such a network; type: weft network update NETWORK -o dns=true\n"
}

// noDockerSocketNote returns a warning if the instance lacks Docker's socket, which supplies the names of networks.
func noDockerSocketNote(plugins []install.Plugin, instance string) string {
	for _, plugin := range plugins {
		if plugin.Enabled && plugin.Instance() == instance && !plugin.HasDockerSocket() {
			command := "weft install --docker-socket"
			if !plugin.HasName("weft") {
				command = steps.Line(command, "--plugin", plugin.ShortName())
			}
			return "lookups find no container until the plugin has Docker's socket, and with it control of the host; type: " + command + "\n"
		}
	}
	return ""
}

// changeDomains adds the domains in words to a list, or removes them.
func changeDomains(list, words []string, remove bool) ([]string, error) {
	if remove && len(words) == 0 {
		return nil, usageErrorf("--remove takes a domain; weft dns lists them")
	}
	for _, w := range words {
		domain := strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(w, "*."), "."))
		switch i := slices.Index(list, domain); {
		case remove && i < 0:
			return nil, fmt.Errorf("%q: this host does not send it to weft; weft dns lists the domains", record.Clip(w))
		case remove:
			list = slices.Delete(list, i, i+1)
		case i < 0:
			if err := hostdns.CheckDomain(domain); err != nil {
				return nil, usageErrorf("%v", err)
			}
			list = append(list, domain)
		}
	}
	slices.Sort(list)
	return list, nil
}

// sendDomains configures the host's resolver.
func (p program) sendDomains(ctx context.Context, h hostdns.Host, domains []string) error {
	defer progress.Begin(ctx, "configuring the host's resolver").End()
	if !p.superuser {
		return errors.New("dns: only root may configure the host's resolver; run this as root")
	}
	if len(domains) == 0 {
		_, err := h.Remove(ctx)
		return err
	}
	p.allowUndo()
	file, err := h.Send(ctx, domains)
	if err == nil {
		_, err = fmt.Fprintln(p.out, "wrote "+file)
	}
	return err
}
