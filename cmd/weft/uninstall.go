package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/savedrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/hostdns"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/progress"
)

// uninstall implements `weft uninstall`.
func (p program) uninstall() *cobra.Command {
	c := &cobra.Command{
		Use: "uninstall", Short: "Remove weft with --all, or only what a deleted plugin has left", Args: argCount(0, 0),
		Long: `With --all, remove the plugin with its records and settings, its interfaces and firewall rules, and
the command weft with its manual, man pages and completion. That is refused while networks, or
projects moved with weft migrate, use the plugin. The command, the units weft-resolv.*, the
drop-in for nftables.service and the entries in firewalld and in the network manager stay while
another plugin of weft is installed. Files of a package always stay.

Without --all, remove only what a deleted plugin has left in this host's network.`,
	}
	all := c.Flags().Bool("all", false, "remove all that weft install has added")
	findTarget := p.installTargetFlags(c)
	runner := p.dryRunFlag(c)
	name := c.Flags().String("instance", datapath.DefaultInstance, "which plugin: its setting INSTANCE, or global with SCOPE=global")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := datapath.CheckInstance(*name); err != nil {
			return usageErrorf("--instance: %v", err)
		}
		if !*all {
			for _, flag := range []string{"plugin", "bin-dir", "dry-run"} {
				if c.Flags().Changed(flag) {
					return usageErrorf("--%s: only for a complete removal; add --all", flag)
				}
			}
			return p.uninstallInstance(c.Context(), *name)
		}
		t, err := findTarget()
		if err != nil {
			return err
		}
		if t.plugin != nil && c.Flags().Changed("instance") {
			return usageErrorf("--instance %s: with --all, choose the plugin by its name, with --plugin", *name)
		}
		return p.uninstallAll(c.Context(), t, *name, runner())
	}
	return c
}

// otherInstancesError means that the kernel has objects of other instances only.
type otherInstancesError struct{ error }

// uninstallInstance removes everything that an instance has in the kernel. It needs no plugin, and fails if one
// is running.
func (p program) uninstallInstance(ctx context.Context, name string) error {
	defer progress.Begin(ctx, "removing interfaces and firewall rules").End()
	log := logrus.New()
	log.SetOutput(p.err)
	lock, err := kernel.Acquire(ctx, log, name, "weft uninstall")
	if errors.Is(err, kernel.ErrAlreadyRunning) {
		return fmt.Errorf("to remove weft, type %sweft uninstall --all (for the service, first %[1]ssystemctl disable --now weft); "+
			"without --all, this only cleans up after a deleted plugin, but %[2]w", p.sudo(), err)
	} else if err != nil {
		return err
	}
	defer lock.Close()
	k, err := kernel.New(kernel.Config{Instance: name, Log: log})
	if err != nil {
		return err
	}
	defer k.Close()
	removed, err := k.Uninstall(ctx)
	in, _ := datapath.InstanceOf(name) // the caller has already validated the instance name
	if err == nil {
		var files []string
		files, err = hostdns.Host{Root: p.root, Instance: in}.Remove(ctx)
		removed = append(removed, files...)
	}
	for _, line := range removed {
		_, _ = fmt.Fprintln(p.out, "removed: "+line)
	}
	if err != nil {
		return err
	}
	for _, file := range savedrules.Find(p.root) {
		if file.Has(in.Table) {
			_, _ = fmt.Fprintf(p.err, "warning: %s has rules of weft's, which return at boot or keep the file from loading; as root, type: %s\n",
				file.Path, file.Remedy())
		}
	}
	for _, path := range doctor.DamagedFirewallFiles(p.root) {
		_, _ = fmt.Fprintf(p.err, "warning: %s has a damaged rule of weft's, which lets the host forward everything; save the firewall again\n", path)
	}
	if len(removed) > 0 {
		_, err = fmt.Fprintf(p.out, "removed all interfaces and rules of instance %s. "+
			"To see whether the host still forwards: sysctl net.ipv4.ip_forward net.ipv6.conf.all.forwarding\n", name)
		return err
	}
	others, err := k.Others(ctx)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		return otherInstancesError{fmt.Errorf("nothing to remove for instance %s, but this host has instance %s; choose one with --instance",
			name, strings.Join(others, ", "))}
	}
	_, err = fmt.Fprintf(p.out, "nothing to remove for instance %s\n", name)
	return err
}
