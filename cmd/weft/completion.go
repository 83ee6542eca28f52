package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/optionspec"
)

// quickTimeout limits how long quickInventory waits for Docker.
const quickTimeout = 2 * time.Second

// usageWord matches a placeholder or a literal in an argument of a usage line: TO in TO[:PORT], or on and off in on|off.
var usageWord = lazyregexp.New(`(?:^\[?|\|)([A-Z=]+|[a-z]+)`)

// addCompletion lets the shell complete the arguments of all commands below c, as their usage lines name them.
func (p program) addCompletion(c *cobra.Command) {
	for _, sub := range c.Commands() {
		p.addCompletion(sub)
	}
	if !c.HasSubCommands() && c.ValidArgs == nil {
		c.ValidArgsFunction = func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			return p.complete(c.Context(), usageArgument(c, len(args)), typed)
		}
	}
	formats := map[string]string{"ps": "wide|json", "status": "wide|json|yaml"}
	for flag, argument := range map[string]string{"network": "NETWORK", "output": formats[c.Name()], "opt": "", "ipam-opt": ""} {
		values := func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return p.complete(c.Context(), argument, typed)
		}
		if c.Flags().Lookup(flag) != nil {
			_ = c.RegisterFlagCompletionFunc(flag, values) // It fails only for a missing or registered flag.
		}
	}
}

// usageArgument returns what a command's usage line has for the argument at a position, or "".
func usageArgument(c *cobra.Command, position int) string {
	usage := c.Use
	if c.Parent().Name() == "address" {
		usage = strings.ReplaceAll(usage, "NAME", "CONTAINER")
	}
	if c.Name() == "explain" {
		usage = "explain FROM|host TO|host"
	}
	for i, argument := range strings.Fields(usage)[1:] {
		if strings.HasPrefix(strings.TrimPrefix(argument, "["), "-") { // Only flags follow.
			break
		}
		repeats := strings.ContainsAny(argument, ".…")
		if i == position || repeats {
			return argument
		}
	}
	return ""
}

// complete returns the values for an argument of a usage line that begin with what is typed.
func (p program) complete(ctx context.Context, argument, typed string) (values []string, directive cobra.ShellCompDirective) {
	directive = cobra.ShellCompDirectiveNoFileComp
	for _, match := range usageWord().FindAllStringSubmatch(argument, -1) {
		switch word := match[1]; word {
		case "FILE", "LIST":
			return nil, cobra.ShellCompDirectiveDefault
		case "DIRECTORY":
			return nil, cobra.ShellCompDirectiveFilterDirs
		case "CONTAINER", "FROM", "TO", "OLD", "NEW":
			for _, container := range p.quickInventory(ctx).Containers {
				values = append(values, container.Name)
			}
		case "NETWORK":
			for _, name := range p.quickInventory(ctx).Networks {
				if name != "bridge" && name != "host" && name != "none" { // These always stay Docker's.
					values = append(values, name)
				}
			}
		case "KEY=VALUE":
			if strings.Contains(typed, "=") {
				return nil, cobra.ShellCompDirectiveDefault
			}
			for _, key := range optionspec.Plugin.Names() { // The shell completes `sudo weft set` as a user who may not query Docker.
				values = append(values, key+"=")
			}
			directive |= cobra.ShellCompDirectiveNoSpace
		case strings.ToLower(word):
			values = append(values, word)
		}
	}
	slices.Sort(values)
	return slices.DeleteFunc(values, func(value string) bool { return !strings.HasPrefix(value, typed) }), directive
}

// quickInventory returns Docker's networks and containers, or none if Docker is absent, forbidden or slow.
func (p program) quickInventory(ctx context.Context) listing.Inventory {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.nameTimeout, quickTimeout))
	defer cancel()
	client, _ := p.dockerClient()               // After an error, the client has no socket, and the query fails.
	inventory, _ := client.Inventory(ctx, true) // A message would garble the line that is being typed.
	return inventory
}
