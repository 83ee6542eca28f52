package main

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagError returns the usage error for a flag that the command cannot parse.
func flagError(c *cobra.Command, err error) error {
	if name := longFlagWithOneDash(c.Flags(), err); name != "" {
		return usageErrorf("-%s: a long flag needs two dashes; write --%[1]s", name)
	}
	return usageError{err}
}

// flagErrorWithoutValue is like flagError, but cuts the value off an error about an argument such as -SECRET=….
func flagErrorWithoutValue(c *cobra.Command, err error) error {
	text, _, _ := strings.Cut(flagError(c, err).Error(), "=")
	return usageErrorf("%s", text)
}

// longFlagWithOneDash returns the name of the long flag that err has taken for a group of short ones, or "".
func longFlagWithOneDash(flags *pflag.FlagSet, err error) (name string) {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return ""
	}
	letters, _, _ := strings.Cut(unknown.GetSpecifiedShortnames(), "=")
	flags.VisitAll(func(f *pflag.Flag) {
		// The error lacks a first letter that is a short flag itself: it has "es" for -yes.
		if f.Name == letters || f.Name == f.Shorthand+letters {
			name = f.Name
		}
	})
	return name
}
