package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/ipam"
)

// identity implements `weft identity`.
func (p program) identity() *cobra.Command {
	c := &cobra.Command{
		Use: "identity", Short: "Show this host's identity to DHCP servers, or adopt another's", Args: argCount(0, 0),
		Long: `Print this host's DUID, from which its containers get their MAC addresses and client identifiers
on DHCP networks. Save the output of --json: with it, another host can replace this one.`,
	}
	find := p.oneSocket(c, preferLocal(p.socketsFlags(c, c.PersistentFlags())))
	asJSON := c.Flags().Bool("json", false, "print JSON, with the DHCP clients of all container names")
	c.RunE = func(c *cobra.Command, _ []string) error { return p.printIdentity(c.Context(), find, *asJSON) }

	adopt := &cobra.Command{
		Use: "adopt FILE|DUID", Short: "Take over the identity of a host that is off for good", Args: argCount(1, 1),
		Long: `Take over the identity of a host that is off for good. FILE has the output of weft identity --json.
The DUID alone, or a container's client identifier from the router, is enough if the disk has moved,
or if the interface has the same name and one network. Containers change at their next start.`,
	}
	yes := adopt.Flags().BoolP("yes", "y", false, "confirm that the old host is off")
	adopt.RunE = func(c *cobra.Command, words []string) error {
		return p.adoptIdentity(c.Context(), find, words[0], *yes)
	}

	keep := &cobra.Command{Use: "keep", Short: "Keep the new identity of a cloned host, and end the warning", Args: argCount(0, 0)}
	keep.RunE = func(c *cobra.Command, _ []string) error {
		return p.postAndPrint(c.Context(), find, admin.PathIdentityKeep, struct{}{})
	}
	c.AddCommand(adopt, keep)
	return c
}

func (p program) printIdentity(ctx context.Context, find func() (string, error), asJSON bool) error {
	var identity ipam.HostIdentity
	if err := p.post(ctx, find, admin.PathIdentity, struct{}{}, &identity); err != nil {
		return err
	}
	if asJSON {
		out := json.NewEncoder(p.dataOut())
		out.SetIndent("", "  ")
		return out.Encode(identity)
	}
	_, err := fmt.Fprintln(p.out, identity.DUID)
	return err
}

func (p program) adoptIdentity(ctx context.Context, find func() (string, error), source string, yes bool) error {
	identity, err := readIdentity(source)
	if err != nil {
		return err
	}
	if !yes && isTerminal(p.in) {
		yes = p.confirm(ctx, "Is the host that had this identity off for good?")
	}
	if !yes {
		return fmt.Errorf("identity %s: not adopted, because two hosts with one identity take each other's addresses; "+
			"switch the old host off, and add --yes", identity.DUID)
	}
	var outdated []netip.Addr
	if err := p.post(ctx, find, admin.PathIdentityAdopt, identity, &outdated); err != nil {
		return err
	}
	_, err = fmt.Fprintf(p.out, "This host has the identity %s.\n"+
		"If you use the old machine again, even with a new disk, first run there: weft cluster new-id\n", identity.DUID)
	if err != nil || len(outdated) == 0 {
		return err
	}
	socket, err := find()
	if err != nil {
		return err
	}
	status, err := p.fetchRecoveredStatus(ctx, socket)
	if err != nil {
		return err
	}
	if err := p.addContainerNames(ctx, &status); err != nil {
		return err
	}
	_, err = fmt.Fprint(p.out, restartAdvice(status, outdated))
	return err
}

// restartAdvice returns lines that say how to restart the containers with some addresses.
func restartAdvice(status hoststatus.Host, addresses []netip.Addr) string {
	owners := map[netip.Addr]string{}
	for _, e := range status.Endpoints {
		for _, a := range e.Addrs {
			owners[a.Addr()] = e.Container
		}
	}
	var advice strings.Builder
	var containers []remedy.Container
	for _, a := range addresses {
		switch c := (remedy.Container{Name: owners[a], Uninspected: true}); {
		case c.Name == "":
			fmt.Fprintf(&advice, "Restart the container at %s.\n", a)
		case !slices.Contains(containers, c):
			containers = append(containers, c)
		}
	}
	if len(containers) > 0 {
		restart := remedy.RestartAll(containers...)
		fmt.Fprintf(&advice, "Note: %s.\nNext: %s\n", restart.Caution, restart.Command)
	}
	return advice.String()
}

// readIdentity reads a DUID, or a file with the output of `weft identity` in either form.
func readIdentity(source string) (ipam.HostIdentity, error) {
	id, notDUID := dhcp.ParseDUID(source)
	if notDUID == nil {
		return ipam.HostIdentity{DUID: dhcp.FormatDUID(id)}, nil
	}
	var identity ipam.HostIdentity
	text, err := input.ReadFile(source)
	if errors.Is(err, fs.ErrNotExist) {
		return identity, usageErrorf("%v, or name a file that exists", notDUID)
	}
	if err != nil {
		return identity, err
	}
	if !slices.Contains(text, '{') {
		identity.DUID = string(text)
	} else if err := json.Unmarshal(text, &identity); err != nil {
		return identity, fmt.Errorf("%s: %w; use the unchanged output of weft identity --json", source, err)
	}
	id, err = dhcp.ParseDUID(identity.DUID)
	if err != nil {
		return identity, fmt.Errorf("%s: %w", source, err)
	}
	identity.DUID = dhcp.FormatDUID(id)
	return identity, nil
}
