package steps

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/remedy"
)

// programTimeout limits one run of a program. Compose may take minutes to recreate a project.
const programTimeout = 15 * time.Minute

// Program is a program of the host, such as Docker's client.
type Program struct {
	Name      string
	Dir       string     // Dir is the working directory, if it is not that of this process.
	Env       []string   // Env is added to the environment of this process.
	Inherited []*os.File // Inherited are open files that the program holds while it runs, such as locks.

	EndsWithCaller bool // EndsWithCaller kills the program and its children when the call or this process ends.
}

// Step returns a step that runs the program. Ctrl-C does not end it, because its result would then be unknown and
// could not be undone.
func (p Program) Step(args ...string) Step {
	do := func(ctx context.Context) error {
		_, err := p.Output(context.WithoutCancel(ctx), args...)
		return err
	}
	return Step{Line: Line(p.Name, args...), Do: do}
}

// Environ returns the environment that the program gets.
func (p Program) Environ() []string { return append(os.Environ(), p.Env...) }

// Output runs the program and returns its standard output. An error has the last line of its standard error.
func (p Program) Output(ctx context.Context, args ...string) ([]byte, error) {
	out, _, err := p.Outputs(ctx, args...)
	return out, err
}

// Outputs is like Output, and also returns the standard error.
func (p Program) Outputs(ctx context.Context, args ...string) ([]byte, string, error) {
	ctx, cancel := context.WithTimeout(ctx, programTimeout)
	defer cancel()
	var stderr bytes.Buffer
	c := exec.CommandContext(ctx, p.Name, args...)
	c.Dir = p.Dir
	c.Env = append(c.Environ(), p.Env...)
	c.ExtraFiles = p.Inherited
	c.Stderr = &stderr
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // The terminal's signals go to its foreground group.
	if p.EndsWithCaller {
		group, kill, err := startProcessGroup()
		if err != nil {
			return nil, "", err
		}
		defer kill()
		c.SysProcAttr.Pgid = group
	}
	c.Cancel = func() error { // A child, such as Compose, would keep the output open.
		return syscall.Kill(-cmp.Or(c.SysProcAttr.Pgid, c.Process.Pid), syscall.SIGKILL)
	}
	c.WaitDelay = time.Second
	out, err := c.Output()
	if err == nil {
		return out, stderr.String(), nil
	}
	if errors.Is(err, exec.ErrNotFound) {
		return nil, "", fmt.Errorf("%s: not found; install it, or add its directory to PATH", p.Name)
	}
	if message := lastMessage(stderr.String()); message != "" {
		return out, stderr.String(), fmt.Errorf("%s: %s", p.Name, message)
	}
	return out, stderr.String(), fmt.Errorf("%s: %w", p.Name, err)
}

// enginePrefix matches what Docker puts before the error of a plugin.
var enginePrefix = lazyregexp.New(`^Error response from daemon: |(remote: )?(Network|Ipam)Driver\.\w+: `)

// lastMessage returns the last line that is neither empty nor a pointer to the help. Docker quotes an error of iptables
// with its line break, so the exit status after that counts as part of the line.
func lastMessage(stderr string) string {
	stderr = strings.ReplaceAll(stderr, "\n (exit status ", " (exit status ")
	for _, line := range slices.Backward(strings.Split(stderr, "\n")) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.Contains(line, " --help'") {
			return enginePrefix().ReplaceAllString(line, "")
		}
	}
	return ""
}

// secretSettings are the plugin's settings whose values are never shown.
var secretSettings = []string{"SECRET", "JOIN", "STORE_KEY", "STORE_PASSWORD"}

// Masked returns KEY=VALUE with the value hidden if it is a secret. It returns other arguments unchanged.
func Masked(arg string) string {
	key, value, _ := strings.Cut(arg, "=")
	if value != "" && slices.Contains(secretSettings, key) {
		return key + "=***"
	}
	return arg
}

// Line returns a command as one would type it into a shell, with secrets masked.
func Line(name string, args ...string) string {
	words := []string{name}
	for _, arg := range args {
		word := Masked(arg)
		if plain := strings.TrimSuffix(arg, "=***"); word == arg && remedy.ShellWord(plain) != plain {
			word = remedy.Quoted(arg)
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}
