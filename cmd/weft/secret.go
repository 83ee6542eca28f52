package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/overlay"
)

// maxPasswordFileSize limits the file with a password, in bytes.
const maxPasswordFileSize = 4096

// secret implements `weft secret`. It changes the cluster's password during operation, in three
// steps. Each step has to be done on all hosts before the next.
func (p program) secret() *cobra.Command {
	var find func() (string, error)
	step := func(name, short string) *cobra.Command {
		c := &cobra.Command{Use: name, Short: short + "; the password is read from standard input", Args: argCount(0, 0)}
		c.RunE = func(c *cobra.Command, _ []string) error {
			data, err := p.readStdin(c.Context(), maxPasswordFileSize)
			if err != nil {
				return fmt.Errorf("read the password: %w", err)
			}
			send := func(password string) (result overlay.SecretResult, err error) {
				err = p.post(c.Context(), find, admin.PathSecret, daemon.SecretRequest{Step: name, Password: password}, &result)
				return result, err
			}
			result, err := secretStep(name, data, send)
			switch {
			case err != nil:
			case name == overlay.SecretAdd:
				_, err = fmt.Fprintln(p.out, "This host accepts the new password too. Once all hosts do, run `weft secret use` on each.")
			case name == overlay.SecretUse:
				_, err = fmt.Fprintln(p.out, "This host sends with that password. Once all hosts do, run `weft secret remove` with the old one.")
			default:
				err = p.reportSecretRemoval(result)
			}
			return err
		}
		return c
	}
	prune := &cobra.Command{Use: "prune", Short: "Instead of remove: refuse all passwords and tokens but the one in use", Args: argCount(0, 0)}
	prune.RunE = func(c *cobra.Command, _ []string) error {
		return p.postAndPrint(c.Context(), find, admin.PathSecretPrune, struct{}{})
	}
	c := commandGroup("secret", "Change the cluster's password in three steps, each on all hosts",
		step(overlay.SecretAdd, "First step: accept the new password too"),
		step(overlay.SecretUse, "Second step: send with the new password"),
		step(overlay.SecretRemove, "Third step: refuse the old password"),
		prune)
	find = p.socketFlags(c, c.PersistentFlags())
	return c
}

// reportSecretRemoval says what `weft secret remove` has done, or left undone. A password that matches nothing is an error only
// while a spare key remains, so that the step can be repeated.
//
// weft keeps no list of removed keys, so it cannot tell a typo from a repeated step. The command judges that, not
// the plugin, because a password's file can have two readings, of which one matches.
func (p program) reportSecretRemoval(result overlay.SecretResult) error {
	const remedy = "to keep only the one in use, run `weft secret prune`"
	switch {
	case result.Unmatched && result.SpareKeys > 0:
		return fmt.Errorf("remove password: nothing matched, and this host still accepts %d passwords; %s", result.SpareKeys+1, remedy)
	case result.Unmatched:
		_, _ = fmt.Fprintln(p.err, "nothing matched; this host accepts only the password that it sends with")
	case result.SpareKeys > 0:
		_, _ = fmt.Fprintf(p.err, "this host still accepts %d passwords; %s\n", result.SpareKeys+1, remedy)
	default:
		_, _ = fmt.Fprintln(p.out, "This host now refuses that password.")
	}
	return nil
}

// secretStep sends the password for one step of `weft secret`; data is the content of the password file. A stored key
// may be derived from the file's raw bytes, byte order mark included. So the steps "use" and "remove" try the raw bytes
// too.
func secretStep(step string, data []byte, send func(password string) (overlay.SecretResult, error)) (overlay.SecretResult, error) {
	raw := strings.TrimRight(string(data), "\r\n")
	text, err := decodePassword(data)
	password := strings.TrimRight(string(text), "\r\n")
	switch {
	case err != nil && step == overlay.SecretAdd:
		return overlay.SecretResult{}, fmt.Errorf("read the password: %w", err)
	case err != nil:
		return send(raw)
	case password == raw || step == overlay.SecretAdd:
		return send(password)
	case step == overlay.SecretRemove:
		first, err := send(raw)
		if err != nil {
			return first, err
		}
		result, err := send(password)
		result.Unmatched = result.Unmatched && first.Unmatched
		return result, err
	}
	result, err := send(password)
	if err == nil {
		return result, nil
	}
	if rawResult, rawErr := send(raw); rawErr == nil {
		return rawResult, nil
	}
	return result, err
}

// decodePassword decodes a password file that has a byte order mark. Any other file keeps its bytes, even line ends
// within the password.
func decodePassword(data []byte) ([]byte, error) {
	marked := slices.ContainsFunc([]string{"\ufeff", "\xff\xfe", "\xfe\xff"}, func(bom string) bool { return bytes.HasPrefix(data, []byte(bom)) })
	if !marked {
		return data, nil
	}
	return input.Text(data)
}
