package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/overlay"
)

// secretRequest is the request of `weft secret`.
type secretRequest struct{ Step, Password string }

// secret implements `weft secret`. It changes the cluster's password during operation, in three
// steps. Each step has to be done on all hosts before the next.
func (p program) secret() *cobra.Command {
	var find func() (string, error)
	step := func(name, short string) *cobra.Command {
		return &cobra.Command{Use: name, Short: short + "; the password is read from standard input", Args: takes(0, 0), RunE: func(c *cobra.Command, _ []string) error {
			password, err := io.ReadAll(io.LimitReader(p.in, 4096))
			if err != nil {
				return fmt.Errorf("read the password: %w", err)
			}
			return p.post(c.Context(), find, admin.PathSecret, secretRequest{name, strings.TrimRight(string(password), "\r\n")}, &struct{}{})
		}}
	}
	c := parent("secret", "Change the cluster's password in three steps, each on all hosts",
		step(overlay.SecretAdd, "First step: accept the new password too"),
		step(overlay.SecretUse, "Second step: send with the new password"),
		step(overlay.SecretRemove, "Third step: refuse the old password"))
	find = p.socketFlags(c.PersistentFlags())
	return c
}

// socketsFlags adds the flags that select plugins. It returns a function that finds the plugins'
// sockets once the flags are parsed.
func (p program) socketsFlags(fs *pflag.FlagSet) func() ([]string, error) {
	socket := fs.String("socket", "", "socket of the plugin (default: found automatically)")
	state := fs.String("state", "", "the plugin's state directory (default: found automatically)")
	instance := fs.String("instance", "", "which plugin, if there are several: its setting INSTANCE, or global with SCOPE=global")
	return func() (list []string, err error) {
		if list = []string{*socket}; *socket == "" {
			list, err = p.find(*state)
		}
		if err != nil || *instance == "" {
			return list, err
		}
		names := p.instances(list)
		i := slices.Index(names, *instance)
		if i < 0 {
			return nil, wrong("--instance %s: no such plugin on this host, or more than one; choose from %s", *instance, strings.Join(names, ", "))
		}
		return list[i : i+1], nil
	}
}

// instances returns the names of the plugins behind sockets. One that does not answer has its socket instead, and so
// have two with one name.
func (p program) instances(sockets []string) (names []string) {
	ctx, cancel := context.WithTimeout(context.Background(), mostAsking)
	defer cancel()
	for _, s := range sockets {
		h, err := p.ask(ctx, s)
		if err != nil {
			names = append(names, s)
			continue
		}
		names = append(names, cmp.Or(h.Instance, datapath.DefaultInstance))
	}
	said := slices.Clone(names)
	for i, name := range said {
		if first := slices.Index(said, name); first < i {
			names[first], names[i] = sockets[first], sockets[i]
		}
	}
	return names
}

// mostAsking is how long a command waits for the names of plugins.
const mostAsking = 5 * time.Second

// socketFlags is socketsFlags for commands that ask one plugin.
func (p program) socketFlags(fs *pflag.FlagSet) func() (string, error) {
	find := p.socketsFlags(fs)
	return func() (string, error) {
		sockets, err := find()
		if err == nil && len(sockets) > 1 {
			err = fmt.Errorf("there are several plugins; choose one with --instance: %s", strings.Join(p.instances(sockets), ", "))
		}
		if err != nil {
			return "", err
		}
		return sockets[0], nil
	}
}

// post sends a request to the plugin and decodes its answer.
func (p program) post(ctx context.Context, find func() (string, error), path string, request, into any) error {
	socket, err := find()
	if err != nil {
		return err
	}
	return admin.Post(ctx, socket, path, request, into)
}

// order sends a request to the plugin and prints the answer, a line that says what was done.
func (p program) order(ctx context.Context, find func() (string, error), path string, request any) error {
	var done string
	if err := p.post(ctx, find, path, request, &done); err != nil {
		return err
	}
	_, err := fmt.Fprintln(p.out, done)
	return err
}

// secret carries out a step of `weft secret`.
func (d *daemon) secret(ctx context.Context, body []byte) (any, error) {
	var req secretRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	p, err := d.recoveredParts()
	if err != nil {
		return nil, err
	}
	return struct{}{}, p.cluster.Secret(ctx, req.Step, req.Password)
}

// recoveredParts returns the daemon's components, or an error before it has recovered.
func (d *daemon) recoveredParts() (*parts, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.parts == nil && d.err != nil {
		return nil, fmt.Errorf("the plugin does not work: %w", d.err)
	}
	if d.parts == nil {
		return nil, errors.New("the plugin has not recovered yet")
	}
	return d.parts, nil
}
