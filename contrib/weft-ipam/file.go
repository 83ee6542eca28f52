package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

func fileBackend() backend {
	return backend{
		command: &cobra.Command{Use: "file PLAN", Short: "Keep the plan in a JSON file", Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return errors.New("file: name one plan, as in weft-ipam file plan.json")
			}
			return nil
		}},
		open: func(_ context.Context, args []string, _ func(string) string) (server.Backend, error) {
			_, err := planfile.Read(args[0])
			return &planfile.File{Path: args[0]}, err
		},
	}
}
