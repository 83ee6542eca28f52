package settings

import (
	"cmp"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/bootpath"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionspec"
)

// Check checks the given settings together with those that the plugin has, and returns the ones that differ. An empty
// value stands for the default. A plugin that is not installed yet needs only its Config.
func (h Host) Check(plugin *engine.Managed, given Values) (Values, error) {
	current, defaults, err := Read(plugin)
	if err != nil {
		return nil, err
	}
	changes := Values{}
	for _, name := range given.Names() {
		if _, known := defaults[name]; !known {
			return nil, unknownSetting(name, given[name], defaults.Names())
		}
		if err := checkMisplacedSecret(name, given[name]); err != nil {
			return nil, err
		}
		if value := cmp.Or(given[name], defaults[name]); value != current[name] {
			changes[name] = value
		}
	}
	if err := checkNewPassword(changes["SECRET"]); err != nil {
		return nil, err
	}
	merged := maps.Clone(current)
	maps.Copy(merged, changes)
	if err := h.checkEngineSource(merged[EngineSource], changes[EngineSource] != ""); err != nil {
		return nil, err
	}
	_, toleratedBefore := parse(plugin, current).Problems()
	wrong, tolerated := parse(plugin, merged).Problems()
	for _, problem := range tolerated {
		if !slices.Contains(toleratedBefore, problem) {
			wrong = append(wrong, problem)
		}
	}
	if len(wrong) > 0 {
		return nil, inputErrorf("%s (nothing is changed; KEY= removes a setting)", strings.Join(wrong, "; "))
	}
	if parse(plugin, merged).LacksPassword() && !parse(plugin, current).LacksPassword() {
		return nil, inputErrorf("%s; choose one password for all hosts, and add it, as in `%s SECRET=-`",
			daemon.OpenClusterRisk, steps.Line("weft", "set", "PEERS="+merged["PEERS"]))
	}
	return changes, nil
}

// unknownSetting never shows the value. It hides the name too if the argument may be a password in base64.
func unknownSetting(name, value string, known []string) error {
	var lower []string
	for _, k := range known {
		lower = append(lower, strings.ToLower(k))
	}
	near := input.Nearest(name, lower)
	advice := optionspec.Plugin.Misplaced(name, "VALUE")
	switch {
	case advice != "" && near != "":
		return inputErrorf("%s %s; or did you mean %s?", name, advice, canonicalName(near))
	case advice != "":
		return inputErrorf("%s %s", name, advice)
	case near != "":
		return inputErrorf("%s: no such setting; did you mean %s?", name, canonicalName(near))
	}
	if strings.Trim(value, "=") == "" {
		name = "***="
	}
	return inputErrorf("%s: the plugin has no such setting; choose from %s", name, strings.Join(known, ", "))
}

// checkMisplacedSecret refuses values that may contain a secret, before another error quotes them.
func checkMisplacedSecret(name, value string) error {
	switch {
	case isFile(name) && strings.Contains(value, "-----BEGIN"):
		return inputErrorf("%s: this is the content of a file; write its path, below %s", name, daemon.DefaultState)
	case isFreeText(name):
		return nil
	case name == "STORE" && strings.Contains(value, "@"):
		return inputErrorf("STORE=%s: user and password belong in STORE_USER and STORE_PASSWORD", withoutCredentials(name, value))
	case strings.Contains(value, "="):
		return inputErrorf("%s: its value has another =; write each KEY=VALUE as an argument of its own", name)
	case strings.Contains(value, "@"):
		return inputErrorf("%s=%s: write it without @; for a token, type weft cluster join TOKEN", name, withoutCredentials(name, value))
	}
	return nil
}

// checkNewPassword refuses a blank password, and the placeholder in the commands that weft prints.
func checkNewPassword(password string) error {
	const advice = "choose a password of your own, the same on all hosts"
	switch {
	case password == "PASSWORD":
		return inputErrorf("SECRET=PASSWORD: this is the manual's placeholder, which everybody knows; %s", advice)
	case password != "" && strings.TrimSpace(password) == "":
		return inputErrorf("SECRET: its value is only white space; %s", advice)
	}
	return nil
}

// checkEngineSource refuses a path that would crash Docker at its start by being absent.
func (h Host) checkEngineSource(path string, isNew bool) error {
	if path == "" || path == os.DevNull {
		return nil
	}
	refuse := func(why string) error {
		return inputErrorf("engine.source=%s: %s; write engine.source=%s, or engine.source= for none", withoutCredentials("", path), why, h.Docker.Socket)
	}
	info, err := os.Stat(path)
	switch {
	case !filepath.IsAbs(path):
		return refuse("not an absolute path")
	case err != nil:
		return refuse("not found, and Docker does not start without it")
	case !isNew:
		return nil
	case info.Mode().Type() != fs.ModeSocket:
		return refuse("not a socket")
	}
	sockets := bootpath.Docker{Socket: h.Docker.Socket, DefaultSocket: filepath.Join(h.Root, engine.Socket)}
	if why := bootpath.WhyMissing(h.Root, path, sockets); why != "" {
		return refuse(why + ", and Docker does not start without this path")
	}
	return nil
}

// parse returns the values as the daemon reads them.
func parse(plugin *engine.Managed, values Values) daemon.Settings {
	env := func(name string) string {
		if path := strings.TrimSpace(values[name]); isFile(name) && path != "" {
			return pathOnHost(plugin, path)
		}
		return withoutCredentials(name, values[name])
	}
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	return *daemon.NewSettings(daemon.Process{Env: env}, flags)
}

func isFile(name string) bool {
	return name == "STORE_CA" || name == "STORE_CERT" || name == "STORE_KEY"
}

// pathOnHost returns where the host has a file of the plugin.
func pathOnHost(plugin *engine.Managed, path string) string {
	path = filepath.Join("/", path)
	if rest, ok := strings.CutPrefix(path, daemon.DefaultState+"/"); ok {
		return filepath.Join(plugin.Dir, "propagated-mount", rest)
	}
	return filepath.Join(plugin.Dir, "rootfs", path)
}
