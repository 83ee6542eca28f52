package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const usualConfigFile = "/etc/docker/daemon.json"

// maxConfigSize limits daemon.json.
const maxConfigSize = 1 << 20

// Config holds the network settings of dockerd that its API does not report. The zero value has Docker's defaults.
type Config struct {
	// NetworkOptions holds the default options of new networks, by driver.
	NetworkOptions     map[string]map[string]string `json:"default-network-opts"`
	IPTables           Switch                       `json:"iptables"`
	IP6Tables          Switch                       `json:"ip6tables"`
	IPForward          Switch                       `json:"ip-forward"`
	UserlandProxy      Switch                       `json:"userland-proxy"`
	ForwardNoDrop      bool                         `json:"ip-forward-no-drop"`
	AllowDirectRouting bool                         `json:"allow-direct-routing"`
	AcceptMark         string                       `json:"bridge-accept-fwmark"`
	DNS                []string                     `json:"dns"`
	// Rootless is set if dockerd runs under RootlessKit.
	Rootless bool `json:"-"`
}

// Switch is a setting that current engines have on by default. Neither field is set unless the user has chosen a value.
type Switch struct{ On, Off bool }

// UnmarshalJSON implements json.Unmarshaler.
func (s *Switch) UnmarshalJSON(text []byte) error {
	on := true
	err := json.Unmarshal(text, &on)
	s.On, s.Off = on, !on
	return err
}

func (s *Switch) set(text string) error {
	on, err := strconv.ParseBool(text)
	s.On, s.Off = on, !on
	return err
}

// ReadConfig reads the flags and the configuration file of dockerd. An error means that dockerd may
// run with other settings than the result, which still has all that could be read.
//
// The API reports only the pools and the firewall backend. The default bridge tells nothing: Docker does not give
// it the default-network-opts, and its own settings apply to no other network.
func (c Client) ReadConfig(ctx context.Context) (Config, error) {
	return readConfig(ctx, c.Socket, usualConfigFile)
}

// readConfig reads the file fallback if dockerd cannot be found.
func readConfig(ctx context.Context, socket, fallback string) (c Config, err error) {
	p, err := findDockerd(ctx, socket)
	if err != nil {
		_, _ = c.parseFile(fallback) // err already says that the result is uncertain.
		return c, err
	}
	return p.config()
}

func findDockerd(ctx context.Context, socket string) (process, error) {
	pid, err := respondingProcess(ctx, socket)
	if err != nil {
		return "", err
	}
	p := process("/proc/" + strconv.Itoa(pid))
	args, err := p.list("cmdline")
	if err != nil {
		return "", err
	}
	if name := filepath.Base(args[0]); !strings.HasPrefix(name, "dockerd") {
		return "", fmt.Errorf("the socket is served by %q; set DOCKER_HOST to the socket of dockerd", name)
	}
	return p, nil
}

func (p process) config() (c Config, err error) {
	args, err := p.list("cmdline")
	if err != nil {
		return c, err
	}
	chosen, err := c.parseFlags(args[1:])
	if err != nil {
		return c, fmt.Errorf("flags of dockerd: %w", err)
	}
	env := p.environment()
	c.Rootless = env["ROOTLESSKIT_STATE_DIR"] != ""
	path := cmp.Or(chosen, c.defaultFile(env))
	modified, err := c.parseFile(p.locate(path))
	if chosen == "" && errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err // Its path leads through /proc.
	}
	if err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	started, err := p.startedBy()
	if err == nil && modified.After(started) {
		err = fmt.Errorf("%s: changed since Docker started; restart Docker if you changed network settings", path)
	}
	return c, err
}

func (p process) environment() map[string]string {
	entries, _ := p.list("environ") // Whoever can use a rootless Docker can read this.
	env := map[string]string{}
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	return env
}

// defaultFile returns the file that dockerd reads without --config-file. Rootless Docker has its own.
func (c *Config) defaultFile(env map[string]string) string {
	if !c.Rootless {
		return usualConfigFile
	}
	return cmp.Or(env["XDG_CONFIG_HOME"], env["HOME"]+"/.config") + "/docker/daemon.json"
}

// parseFlags adds the settings in dockerd's arguments, and returns the value of --config-file.
func (c *Config) parseFlags(args []string) (file string, err error) {
	flags := pflag.NewFlagSet("dockerd", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.StringVar(&file, "config-file", "", "")
	flags.Func("default-network-opt", "", c.addNetworkOption)
	flags.BoolFunc("iptables", "", c.IPTables.set)
	flags.BoolFunc("ip6tables", "", c.IP6Tables.set)
	flags.BoolFunc("ip-forward", "", c.IPForward.set)
	flags.BoolFunc("userland-proxy", "", c.UserlandProxy.set)
	flags.BoolVar(&c.ForwardNoDrop, "ip-forward-no-drop", false, "")
	flags.BoolVar(&c.AllowDirectRouting, "allow-direct-routing", false, "")
	flags.StringVar(&c.AcceptMark, "bridge-accept-fwmark", "", "")
	flags.StringArrayVar(&c.DNS, "dns", nil, "")
	// pflag would read each letter of an unknown -Hunix:///home/docker.sock as a flag, and stop at the h.
	isShort := func(arg string) bool { return strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--") }
	err = flags.Parse(slices.DeleteFunc(args, isShort))
	return file, err
}

func (c *Config) addNetworkOption(text string) error {
	driver, option, _ := strings.Cut(text, "=")
	key, value, ok := strings.Cut(option, "=")
	if !ok {
		return errors.New("not DRIVER=KEY=VALUE")
	}
	if c.NetworkOptions == nil {
		c.NetworkOptions = map[string]map[string]string{}
	}
	if c.NetworkOptions[driver] == nil {
		c.NetworkOptions[driver] = map[string]string{}
	}
	c.NetworkOptions[driver][key] = value
	return nil
}

// parseFile adds the settings of a daemon.json. Like dockerd, it accepts an empty file and a byte order mark. dockerd
// does not start if a flag and the file have the same setting.
func (c *Config) parseFile(path string) (modified time.Time, err error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return modified, err
	case info.Mode()&fs.ModeCharDevice != 0 && strings.HasSuffix(path, os.DevNull):
		return modified, nil
	case !info.Mode().IsRegular():
		return modified, errors.New("not a regular file")
	case info.Size() > maxConfigSize:
		return modified, fmt.Errorf("larger than %d MB", maxConfigSize>>20)
	}
	file, err := os.Open(path)
	if err != nil {
		return modified, err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(transform.NewReader(io.LimitReader(file, maxConfigSize), unicode.BOMOverride(transform.Nop)))
	if err != nil || len(bytes.TrimSpace(text)) == 0 {
		return info.ModTime(), err
	}
	return info.ModTime(), json.Unmarshal(text, c)
}
