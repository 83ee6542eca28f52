package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// oneDash lists the long flags that may have one dash, by command; a group comes after its commands.
// The first release read all of its flags like that, and unit files and scripts have them. Every
// other flag needs two.
var oneDash = []struct {
	command string
	flags   []string
}{
	{"serve", []string{
		"log-level", "pools", "scope", "peers", "underlay", "grace", "gossip-port",
		"store", "store-ca", "store-cert", "store-key", "store-user", "state", "socket", "help",
	}},
	{"status", []string{"json", "state", "socket", "help"}},
	{"address reserve", []string{"pool", "space", "state", "socket", "help"}},
	{"address forget", []string{"pool", "space", "state", "socket", "help"}},
	{"address release", []string{"pool", "space", "force", "state", "socket", "help"}},
	{"address", []string{"help"}},
	{"secret add", []string{"state", "socket", "help"}},
	{"secret use", []string{"state", "socket", "help"}},
	{"secret remove", []string{"state", "socket", "help"}},
	{"secret", []string{"help"}},
	{"version", []string{"json", "help"}},
	{"", []string{"help"}},
}

// twoDashes returns the arguments with two dashes before each flag of oneDash.
func twoDashes(root *cobra.Command, args []string) []string {
	for _, one := range oneDash {
		c, _, err := root.Find(strings.Fields(one.command))
		if err != nil {
			continue
		}
		c.InitDefaultHelpFlag()
		list := dashed(c, one.flags, args)
		if asked, _, err := root.Find(list); err == nil && asked == c {
			return list
		}
	}
	return args
}

// dashed is twoDashes for the arguments of one command. It leaves alone the values of flags, and all
// that follows `--`.
func dashed(c *cobra.Command, names, args []string) []string {
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		text := strings.TrimLeft(args[i], "-")
		dashes := len(args[i]) - len(text)
		if dashes != 1 && dashes != 2 {
			continue
		}
		name, _, hasValue := strings.Cut(text, "=")
		f := c.Flag(name)
		switch {
		case slices.Contains(names, name):
			args[i] = "--" + text
			if !hasValue && f.NoOptDefVal != "" {
				args[i] += "=true" // or cobra takes the next word for its value, and finds no command
			}
		case dashes == 1:
			f = lastLetter(c, name)
		}
		if !hasValue && f != nil && f.NoOptDefVal == "" {
			i++ // its value
		}
	}
	return args
}

// lastLetter returns the flag of the last letter in -abc, or nil if letters before it take the rest as
// their value.
func lastLetter(c *cobra.Command, letters string) (f *pflag.Flag) {
	for i := range len(letters) {
		if f != nil && f.NoOptDefVal == "" {
			return nil
		}
		if f = c.Flags().ShorthandLookup(letters[i : i+1]); f == nil {
			return nil
		}
	}
	return f
}
