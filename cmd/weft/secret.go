package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/overlay"
)

// secretRequest is the request of `weft secret`.
type secretRequest struct{ Step, Password string }

// secret implements `weft secret`. It changes the cluster's password during operation, in three
// steps. Each step has to be done on all hosts before the next.
func (p program) secret() *cobra.Command {
	var find func() (string, error)
	step := func(name, short string) *cobra.Command {
		return &cobra.Command{Use: name, Short: short + "; the password is read from standard input", Args: argCount(0, 0), RunE: func(c *cobra.Command, _ []string) error {
			password, err := io.ReadAll(io.LimitReader(p.in, 4096))
			if err != nil {
				return fmt.Errorf("read the password: %w", err)
			}
			return p.post(c.Context(), find, admin.PathSecret, secretRequest{name, strings.TrimRight(string(password), "\r\n")}, &struct{}{})
		}}
	}
	c := commandGroup("secret", "Change the cluster's password in three steps, each on all hosts",
		step(overlay.SecretAdd, "First step: accept the new password too"),
		step(overlay.SecretUse, "Second step: send with the new password"),
		step(overlay.SecretRemove, "Third step: refuse the old password"))
	find = p.socketFlags(c.PersistentFlags())
	return c
}

// secret handles a step of `weft secret`.
func (p *components) secret(ctx context.Context, req secretRequest) (any, error) {
	return struct{}{}, p.cluster.Secret(ctx, req.Step, req.Password)
}
