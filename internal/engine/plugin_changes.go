package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/progress"
)

// maxChangeSize limits the response to one change.
const maxChangeSize = 16 << 20

// ErrNoPlugin means that the engine has no plugin of that name.
var ErrNoPlugin = errors.New("no such plugin")

// ErrNoResponse means that the engine's response is missing or incomplete, so the request may or may not have taken
// effect.
var ErrNoResponse = errors.New("no complete response from the engine")

// Managed is a managed plugin, as the engine reported it to [Client.Manage]. Only weft's commands may change it.
type Managed struct {
	ID      string `json:"Id"`
	Name    string // Name includes the tag.
	Enabled bool
	Config  json.RawMessage // Config is the plugin's config.json, with the mount sources that docker plugin set has changed.
	Dir     string          `json:"-"` // Dir is DATA-ROOT/plugins/ID, which contains rootfs and propagated-mount.
	// Settings has the plugin's environment, as KEY=VALUE.
	Settings struct{ Env []string }

	client *http.Client
}

// shortHexName matches names such as "b" or "db". If no plugin has such a name, the engine takes it for the beginning of
// an ID, and returns an unrelated plugin. The IDs in docker plugin ls are longer.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/store.go, resolvePluginID.
var shortHexName = lazyregexp.New(`^[0-9a-f]{1,11}$`)

// Manage looks up a plugin in the engine.
func (c Client) Manage(ctx context.Context, name string) (*Managed, error) {
	if shortHexName().MatchString(name) {
		name += ":latest"
	}
	e := c.openSlow(newestAPI)
	defer e.client.CloseIdleConnections()
	transport := newTransport(c.Socket)
	transport.DisableKeepAlives = true
	m := &Managed{client: &http.Client{Timeout: slowTimeout, Transport: transport}}
	if err := e.get(ctx, "/plugins/"+url.PathEscape(name)+"/json", m); errors.Is(err, ErrNotFound) {
		return nil, ErrNoPlugin
	} else if err != nil {
		return nil, err
	}
	var info Info
	if err := m.decode(ctx, "/info", &info); err != nil {
		return nil, err
	}
	m.Dir = filepath.Join(info.DockerRootDir, "plugins", m.ID)
	return m, nil
}

// ShortName returns the plugin's name without the tag latest.
func (m *Managed) ShortName() string { return strings.TrimSuffix(m.Name, ":latest") }

// Reload reads the plugin's state and settings again.
func (m *Managed) Reload(ctx context.Context) error {
	return m.decode(ctx, "/plugins/"+m.ID+"/json", m)
}

// Disable stops the plugin, also if networks use it. It does nothing if the plugin is disabled.
func (m *Managed) Disable(ctx context.Context) error {
	var now struct{ Enabled bool }
	if err := m.decode(ctx, "/plugins/"+m.ID+"/json", &now); err != nil || !now.Enabled {
		return err
	}
	return m.change(ctx, "disable?force=1", nil)
}

// Enable starts the plugin. Its calls get the time limit that docker plugin enable gives them.
func (m *Managed) Enable(ctx context.Context) error {
	const action = "enable?timeout=30"
	err := m.change(ctx, action, nil)
	if isLateUnmount(err) {
		err = m.change(ctx, action, nil)
	}
	if err != nil && strings.Contains(err.Error(), "containerd container: id already in use") {
		return fmt.Errorf("%w; run `sudo %s`, and repeat this command", err, m.removeContainerCommand())
	}
	return err
}

// isLateUnmount reports whether enabling a plugin may have collided with the end of its last run. The engine reports a
// plugin as disabled before it unmounts the plugin's directory, and so can remove the mount that it is just preparing.
// It unmounts only once, and has started nothing at that point.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/manager.go, HandleExitEvent.
func isLateUnmount(err error) bool {
	return err != nil && strings.Contains(err.Error(), "error setting up propagated mount dir")
}

// removeContainerCommand returns the command that removes the plugin's container from containerd, unless it runs. A
// power cut can leave one beside a disabled plugin. Docker 20.10 then cannot enable the plugin, even after a reboot.
func (m *Managed) removeContainerCommand() string {
	const privateSocket = "/run/docker/containerd/containerd.sock" // It exists if Docker has started containerd itself.
	program := "ctr"
	if _, err := os.Stat(privateSocket); err == nil {
		program += " -a " + privateSocket
	}
	return program + " -n plugins.moby containers rm " + m.ID
}

// Remove removes the plugin with its records and settings. It uses force, because the engine's own count of a plugin's
// users is wrong after a restart of either.
func (m *Managed) Remove(ctx context.Context) error {
	_, err := call(ctx, m.client, http.MethodDelete, "/plugins/"+m.ID+"?force=1", nil)
	return err
}

// Set changes settings of the disabled plugin. Each is KEY=VALUE.
func (m *Managed) Set(ctx context.Context, settings []string) error {
	body, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	return m.change(ctx, "set", body)
}

// Privileges has the engine fetch the configuration of a plugin in a registry, and returns the privileges that the
// plugin requires.
func (m *Managed) Privileges(ctx context.Context, remote string) (json.RawMessage, error) {
	var list []json.RawMessage
	if err := m.decode(ctx, "/plugins/privileges?remote="+url.QueryEscape(remote), &list); err != nil {
		return nil, err
	}
	if len(list) == 0 { // The engine returns an empty list if it cannot reach the registry.
		return nil, fmt.Errorf("the engine cannot fetch %s", remote)
	}
	return json.Marshal(list)
}

// Upgrade replaces the files and the configuration of the disabled plugin with those in a registry.
func (m *Managed) Upgrade(ctx context.Context, remote string, privileges json.RawMessage) error {
	return m.change(ctx, "upgrade?remote="+url.QueryEscape(remote), privileges)
}

// change posts an action for the plugin. It uses the plugin's name, because an upgrade refuses the ID. Once the engine
// has begun to stream progress messages, it reports an error in one of them.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/backend_linux.go, Upgrade.
func (m *Managed) change(ctx context.Context, action string, body []byte) error {
	b, err := call(ctx, m.client, http.MethodPost, "/plugins/"+m.Name+"/"+action, body)
	for d := json.NewDecoder(bytes.NewReader(b)); err == nil && d.More(); {
		var progress struct{ ErrorDetail struct{ Message string } }
		err = d.Decode(&progress)
		if progress.ErrorDetail.Message != "" {
			err = errors.New(progress.ErrorDetail.Message)
		}
	}
	return err
}

func (m *Managed) decode(ctx context.Context, path string, into any) error {
	b, err := call(ctx, m.client, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}

// call returns the body of a response, or the engine's error message as an error.
func call(ctx context.Context, client *http.Client, method, path string, body []byte) ([]byte, error) {
	defer progress.WaitFor(ctx, "Docker").End()
	req, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("query the engine for %s: %w", path, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResponse, explainTimeout(errors.Unwrap(err))) // Unwrap drops the URL, whose host is a placeholder.
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode >= http.StatusMultipleChoices && resp.StatusCode != http.StatusNotModified {
		return nil, responseError(resp)
	}
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxChangeSize))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResponse, err)
	}
	return b, nil
}
