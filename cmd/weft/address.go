package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"
	"go4.org/netipx"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/ipam"
)

// address implements `weft address`.
func (p program) address() *cobra.Command {
	var find func() (string, error)
	var pool, space string
	// order adds the flags that select a pool to a command. The command then sends the request that the function read
	// builds from its arguments.
	order := func(c *cobra.Command, read func(words []string) (ipam.Order, error)) *cobra.Command {
		c.Flags().StringVar(&pool, "pool", "", "subnet of the pool, if the address or name is in several")
		c.Flags().StringVar(&space, "space", "", "space of the pool, as in weft status pools: for a shared pool, or if several networks have the subnet")
		c.RunE = func(c *cobra.Command, words []string) error {
			o, err := read(words)
			if err != nil {
				return usageErrorf("%v", err)
			}
			o.Do, o.Space = c.Name(), space
			if pool != "" {
				if o.Pool, err = netip.ParsePrefix(strings.TrimSpace(pool)); err != nil {
					return usageErrorf("--pool %s: not a subnet; write it as 10.0.0.0/24, and a space with --space", pool)
				}
			}
			if o.Removed {
				if o.Containers, err = p.containerNames(c.Context()); err != nil {
					return fmt.Errorf("list Docker's containers: %w", err)
				}
			}
			return p.postAndPrint(c.Context(), find, admin.PathAddress, o)
		}
		return c
	}
	reserve := order(&cobra.Command{Use: "reserve NAME ADDRESS [MAC]", Short: "Reserve an address for a container name", Args: argCount(2, 3)},
		func(words []string) (o ipam.Order, err error) {
			o.Name = words[0]
			if len(words) == 3 {
				o.MAC = words[2]
			}
			o.Address, err = input.Address(words[1])
			return o, err
		})
	forget := order(&cobra.Command{Use: "forget NAME|ADDRESS", Short: "End a reservation or a pin, and release an idle lease", Args: argCount(1, 1)},
		func(words []string) (o ipam.Order, err error) {
			if o.Address, err = netip.ParseAddr(words[0]); err != nil {
				o.Name = words[0]
			}
			return o, nil
		})
	release := &cobra.Command{Use: "release ADDRESS|--stranded|--removed", Short: "Free an address that no container uses", Args: argCount(0, 1)}
	stranded := release.Flags().Bool("stranded", false, "release all addresses that no container uses")
	removed := release.Flags().Bool("removed", false, "release the DHCP leases of removed containers")
	force := release.Flags().Bool("force", false, "release an address of a host that is dead, or of another driver's network")
	order(release, func(words []string) (o ipam.Order, err error) {
		all := *stranded || *removed
		if all == (len(words) == 1) || *stranded && *removed {
			return o, errors.New("release takes an address, or --stranded, or --removed")
		}
		o.Stranded, o.Removed, o.Force = *stranded, *removed, *force
		if !all {
			o.Address, err = input.Address(words[0])
		}
		return o, err
	})
	static := &cobra.Command{
		Use: "static ADDRESS|RANGE", Short: "Declare addresses to be outside the DHCP server's range", Args: argCount(1, 1),
		Long: `On a network with DHCP, --ip and reservations then get these addresses without a lease. Check the
range in your router first: weft cannot see a device that sleeps. The declaration outlives the network.`,
		Example: "  sudo weft address static 192.168.1.2-49",
	}
	remove := static.Flags().Bool("remove", false, "take the declaration back")
	order(static, func(words []string) (ipam.Order, error) {
		subnets, err := input.Subnets(words[0])
		if err != nil {
			return ipam.Order{}, err
		}
		return ipam.Order{Address: subnets[0].Addr(), Last: netipx.PrefixLastIP(subnets[len(subnets)-1]), Remove: *remove}, nil
	})
	takeover := &cobra.Command{Use: "takeover HOST…", Short: "Take over the addresses of hosts that will never return", Args: argCount(1, 255)}
	sure := takeover.Flags().Bool("force", false, "confirm that the hosts will never return")
	order(takeover, func(words []string) (ipam.Order, error) { return ipam.Order{Hosts: words, Force: *sure}, nil })
	history := &cobra.Command{
		Use: "history [ADDRESS|NAME|MAC|ENDPOINT]", Short: "Show who had an address, or which addresses a container had", Args: argCount(0, 1),
	}
	at := history.Flags().String("at", "", "show only this minute, second or day: 14:05, 2006-01-02, 2006-01-02 14:05, or RFC 3339")
	history.Flags().StringVar(&space, "space", "", "show only this space, as in weft status pools, or tenant=NAME")
	asJSON := history.Flags().Bool("json", false, "print JSON")
	history.RunE = func(c *cobra.Command, words []string) error {
		return p.history(c.Context(), find, words, *at, space, *asJSON)
	}
	pin := p.addressPin(func() (string, error) { return find() })
	rename := p.addressRename(func() (string, error) { return find() })
	c := commandGroup("address", "Reserve or free an address, or show its history", reserve, static, forget, release, takeover, history, pin, rename)
	refuseUnknown := c.RunE
	c.RunE = func(c *cobra.Command, words []string) error {
		if len(words) > 0 && words[0] == "unpin" {
			return usageErrorf("address unpin: unknown; write weft address pin --undo CONTAINER")
		}
		return refuseUnknown(c, words)
	}
	find = p.socketFlags(c, c.PersistentFlags())
	return c
}

// containerNames returns the names of all containers, also of stopped ones.
func (p program) containerNames(ctx context.Context) (names []string, err error) {
	client, err := p.dockerClient()
	if err != nil {
		return nil, err
	}
	e, err := client.Query(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range e.Containers {
		names = append(names, c.Name)
	}
	return names, nil
}
