package main

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/weftnet/weft/internal/input"
)

// waitFlag defines --wait like pflag's Duration, but with the spellings of input.Duration.
func waitFlag(fs *pflag.FlagSet, byDefault time.Duration, usage string) *time.Duration {
	fs.Var((*durationValue)(&byDefault), "wait", usage)
	return &byDefault
}

type durationValue time.Duration

func (d *durationValue) Type() string { return "duration" }

func (d *durationValue) String() string {
	if *d == 0 {
		return "0" // pflag omits the default "0" from the help.
	}
	return time.Duration(*d).String()
}

func (d *durationValue) Set(text string) error {
	duration, err := input.Duration(text)
	*d = durationValue(duration)
	return err
}
