package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/progress"
)

// maxSecretInput limits a secret on standard input, in bytes.
const maxSecretInput = 64 << 10

// parseSettings reads the arguments KEY=VALUE. The value - stands for the standard input if the setting is a secret, because
// all users of the host see the arguments of a command.
func (p program) parseSettings(ctx context.Context, args []string) (settings.Values, error) {
	given, err := settings.Parse(args)
	if err != nil {
		return nil, err
	}
	var fromInput []string
	for _, name := range []string{"JOIN", "SECRET", "STORE_PASSWORD"} {
		if given[name] == "-" {
			fromInput = append(fromInput, name)
		}
	}
	switch len(fromInput) {
	case 0:
		return given, nil
	case 1:
		given[fromInput[0]], err = p.readSecret(ctx, fromInput[0])
		return given, err
	default:
		return nil, usageErrorf("%s=- and %s=-: standard input has only one value; set the other with a second command", fromInput[0], fromInput[1])
	}
}

// readSecret returns the one line of the standard input. A terminal does not show it.
func (p program) readSecret(ctx context.Context, name string) (string, error) {
	data, err := p.readHidden(ctx, name)
	if err != nil {
		return "", fmt.Errorf("%s=-: standard input: %w", name, err)
	}
	data, err = input.Text(data)
	if err != nil {
		return "", usageErrorf("%s=-: standard input: %v", name, err)
	}
	text := strings.TrimRight(string(data), "\r\n")
	if text == "" || strings.ContainsAny(text, "\r\n") {
		return "", usageErrorf("%s=-: standard input must have the value on one line, as with <FILE; to reset the setting, write %[1]s=", name)
	}
	return text, nil
}

func (p program) readHidden(ctx context.Context, name string) ([]byte, error) {
	terminal, isFile := p.in.(*os.File)
	if !isFile || !isTerminal(p.in) {
		return p.readStdin(ctx, maxSecretInput)
	}
	resume := progress.Pause(ctx, "")
	defer resume()
	fd := int(terminal.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return nil, err
	}
	defer func() { _ = term.Restore(fd, state) }() // After Ctrl-C, ReadPassword is still waiting, with the echo off.
	_, _ = fmt.Fprintf(p.err, "%s: ", name)
	defer func() { _, _ = fmt.Fprintln(p.err) }()
	return readUntilInterrupt(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
}
