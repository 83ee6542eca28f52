package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/hostdns"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
)

// uninstall implements `weft uninstall`.
func (p program) uninstall() *cobra.Command {
	c := &cobra.Command{Use: "uninstall", Short: "Remove all that a deleted plugin has left in this host's network", Args: argCount(0, 0)}
	name := c.Flags().String("instance", datapath.DefaultInstance, "which plugin: its setting INSTANCE, or global with SCOPE=global")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := datapath.CheckInstance(*name); err != nil {
			return usageErrorf("--instance: %v", err)
		}
		return p.uninstallInstance(c.Context(), *name)
	}
	return c
}

// uninstallInstance removes everything that an instance has in the kernel. It needs no plugin, and fails if one
// is running.
func (p program) uninstallInstance(ctx context.Context, name string) error {
	log := logrus.New()
	log.SetOutput(p.err)
	lock, err := kernel.Acquire(ctx, log, name, "weft uninstall")
	if errors.Is(err, kernel.ErrAlreadyRunning) {
		return fmt.Errorf("%w; remove its networks first, then the plugin, with docker plugin disable and docker plugin rm, "+
			"or stop the service: systemctl disable --now weft", err)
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
	if err == nil {
		in, _ := datapath.InstanceOf(name) // the caller has already validated the instance name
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
	if len(removed) > 0 {
		_, err = fmt.Fprintf(p.out, "removed all interfaces and rules of instance %s. "+
			"IP forwarding stays as it is: see sysctl net.ipv4.ip_forward net.ipv6.conf.all.forwarding\n", name)
		return err
	}
	others, err := k.Others(ctx)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		return fmt.Errorf("nothing to remove for instance %s, but this host has instance %s; choose one with --instance",
			name, strings.Join(others, ", "))
	}
	_, err = fmt.Fprintf(p.out, "nothing to remove for instance %s\n", name)
	return err
}
