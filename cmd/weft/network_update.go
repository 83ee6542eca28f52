package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// networkUpdate implements `weft network update`.
func (p program) networkUpdate(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "update NETWORK", Short: "Change the options of a network, and restart its containers", Args: checkUpdateArgs,
		Long: `Change the options of a network. weft shows its plan and asks. It then stops the containers, creates the
network again, and starts those that ran. If that fails, it goes back. If the command is killed, repeat it.

Addresses, reservations, ports of weft publish, the policy and antispoof stay. The subnet, the mode, the
parent, and what the hosts of an overlay must share cannot change. For the policy, use weft policy set.`,
		Example: `  sudo weft network update lan -o host_access=true
  sudo weft network update lan --ipv6
  sudo weft network update shop -o mtu=`,
	}
	flags := c.Flags()
	options := flags.StringArrayP("opt", "o", nil, "set an option, `KEY=VALUE`; KEY= removes it")
	ipv6 := flags.Bool("ipv6", false, "add IPv6; --ipv6=false removes it")
	yes := flags.BoolP("yes", "y", false, "restart the containers without asking")
	wait := waitFlag(flags, defaultMoveWait, "how long names and ports may take to work again")
	addressFlags := []string{"subnet", "gateway", "range", "ip-range", "ipam-opt", "parent"} // They exist to be refused with a reason.
	for _, name := range addressFlags {
		flags.String(name, "", "")
		flags.Lookup(name).Hidden = true
	}
	pluginName := p.localPluginFlag(c)
	newRunner := p.dryRunFlag(c)
	c.RunE = func(c *cobra.Command, words []string) (err error) {
		for _, name := range addressFlags {
			if flags.Changed(name) {
				return usageErrorf("--%s: cannot change, because the containers keep their addresses; remove the network, and create it again", name)
			}
		}
		if words[0] == "" {
			return usageErrorf("the network's name is empty; see weft status networks")
		}
		if *wait <= 0 {
			return usageErrorf("--wait %v: too short; write a time such as 5m", *wait)
		}
		r := move.NetworkRequest{Network: words[0], Update: true}
		if r.Changes.Options, err = create.ParseOptions("-o", *options); err != nil {
			return usageError{err}
		}
		if flags.Changed("ipv6") {
			r.Changes.IPv6 = ipv6
		}
		name, err := pluginName()
		if err != nil {
			return err
		}
		socketChosen := flags.Changed("socket") || flags.Changed("state") || flags.Changed("instance")
		driver, err := p.findDriver(c.Context(), name, find, socketChosen)
		if err != nil {
			return err
		}
		o, err := p.moveOptions(*wait)
		if err != nil {
			return err
		}
		o.Socket, r.Driver = driver.socket, driver.name
		return p.migrateNetwork(c.Context(), o, r, newRunner(), *yes)
	}
	return c
}

// checkUpdateArgs accepts one network, and recognizes an option without its flag.
func checkUpdateArgs(c *cobra.Command, words []string) error {
	for _, word := range words {
		if len(words) > 1 && strings.Contains(word, "=") {
			return fmt.Errorf("%s: each option needs -o; write %s", word, steps.Line("-o", word))
		}
	}
	return argCount(1, 1)(c, words)
}
