package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These versions make the plugin of a pluginHost hang or fail. Any other version serves.
const (
	versionHangs = "hangs"
	versionFails = "fails"
)

// pluginHost is a fake Docker Engine with one managed plugin, and that plugin's admin socket. The plugin's version is
// the description in its config.json.
type pluginHost struct {
	t    *testing.T
	ns   *netnstest.NS
	root string

	mu      sync.Mutex
	version string
	enabled bool
}

func pluginConfig(version string) string {
	return fmt.Sprintf(`{"description":%q,"interface":{"socket":"weft.sock"}}`, version)
}

func writeBundle(t *testing.T, dir, version string) string {
	t.Helper()
	files := fstest.MapFS{"config.json": {Data: []byte(pluginConfig(version))}, "rootfs/weft": {Data: []byte("\x7fELF0123456789abcdef")}}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func newPluginHost(t *testing.T) *pluginHost {
	t.Helper()
	root, err := os.MkdirTemp("", "weft") //nolint:usetesting // t.TempDir is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	h := &pluginHost{t: t, ns: netnstest.New(t), root: root, version: "1.0", enabled: true}
	h.ns.Exec("ip", "link", "set", "lo", "up")
	state := filepath.Join(writeBundle(t, filepath.Join(root, "plugins", "id"), h.version), "propagated-mount")
	if err := os.Mkdir(state, 0o700); err != nil {
		t.Fatal(err)
	}
	h.listen(filepath.Join(root, "docker.sock"), h.serveEngine)
	h.listen(filepath.Join(state, daemon.AdminSocket), h.servePlugin)
	return h
}

func (h *pluginHost) listen(socket string, answer http.HandlerFunc) {
	l, err := net.Listen("unix", socket)
	if err != nil {
		h.t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: answer, ReadHeaderTimeout: waittest.Timeout}}
	s.Start()
	h.t.Cleanup(s.Close)
}

func (h *pluginHost) serveEngine(w http.ResponseWriter, r *http.Request) {
	time.Sleep(20 * time.Millisecond) // The delay exceeds the command's shutdown timeout.
	h.mu.Lock()
	defer h.mu.Unlock()
	if strings.HasSuffix(r.URL.Path, "/networks") || strings.HasSuffix(r.URL.Path, "/containers/json") {
		_, _ = fmt.Fprint(w, "[]")
		return
	}
	switch path.Base(r.URL.Path) {
	case "privileges":
		_, _ = fmt.Fprint(w, "[{}]")
	case "disable":
		h.enabled = false
	case "enable":
		h.enabled = true
	case "upgrade":
		h.version = h.pull(r.URL.Query().Get("remote"))
	default:
		_, _ = fmt.Fprintf(w, `{"Id":"id","Name":"weft","Enabled":%t,"DockerRootDir":%q,"Config":%s}`, h.enabled, h.root, pluginConfig(h.version))
	}
}

// pull returns the version of a plugin in the temporary registry that `weft upgrade` serves.
func (h *pluginHost) pull(remote string) string {
	addr, name, _ := strings.Cut(remote, "/")
	repository, tag, _ := strings.Cut(name, ":")
	dial := func(_ context.Context, network, addr string) (c net.Conn, err error) {
		h.ns.Do(func() { c, err = net.Dial(network, addr) })
		return c, err
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	var got struct {
		Config      struct{ Digest string }
		Description string
	}
	get := func(what string) {
		resp, err := client.Get("http://" + addr + "/v2/" + repository + what)
		if err != nil {
			h.t.Error(err)
			return
		}
		defer func() { _ = resp.Body.Close() }()
		if err := json.NewDecoder(resp.Body).Decode(&got); err != nil {
			h.t.Error(err)
		}
	}
	get("/manifests/" + tag)
	get("/blobs/" + got.Config.Digest)
	return got.Description
}

func (h *pluginHost) servePlugin(w http.ResponseWriter, _ *http.Request) {
	s := startStatus{Phase: hoststatus.Serving, Version: h.running()}
	switch s.Version {
	case "", versionHangs:
		s.Phase = hoststatus.Recovering
	case versionFails:
		s.Phase, s.Error = hoststatus.Failed, "broken"
	}
	_ = json.NewEncoder(w).Encode(s)
}

// running returns the version of the plugin, or "" if it is disabled.
func (h *pluginHost) running() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.enabled {
		return ""
	}
	return h.version
}

func (h *pluginHost) set(version string, enabled bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.version, h.enabled = version, enabled
}

// upgrade runs `weft upgrade` until it exits. If signal is not nil, it is sent as soon as the new version is enabled.
func (h *pluginHost) upgrade(version string, signal os.Signal) (code int, errs string) {
	h.t.Helper()
	cmd := exec.Command(servetest.Program, "upgrade", writeBundle(h.t, h.t.TempDir(), version))
	cmd.Env = servetest.Env("DOCKER_HOST=unix://"+filepath.Join(h.root, "docker.sock"), shutdownSetting+"=1ms")
	var said strings.Builder
	cmd.Stderr = &said
	var err error
	h.ns.Do(func() { err = cmd.Start() })
	if err != nil {
		h.t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill() }()
	if signal != nil {
		waittest.Until(h.t, "the new version is enabled", func() bool { return h.running() == version })
		if err := cmd.Process.Signal(signal); err != nil {
			h.t.Fatal(err)
		}
	}
	_ = cmd.Wait() // The caller checks the exit code instead of the error.
	return cmd.ProcessState.ExitCode(), said.String()
}

func (h *pluginHost) wantRunning(version, errs string) {
	h.t.Helper()
	if got := h.running(); got != version {
		h.t.Errorf("version %q runs, want %q; the command said: %s", got, version, errs)
	}
	if left, _ := filepath.Glob(filepath.Join(h.root, "plugins", "id", "weft-*")); len(left) > 0 {
		h.t.Errorf("files are left: %q", left)
	}
}

func TestUpgradeRollsBackAfterCtrlC(t *testing.T) {
	t.Parallel()
	h := newPluginHost(t)
	code, errs := h.upgrade(versionHangs, syscall.SIGINT)
	h.wantRunning("1.0", errs)
	if code != 1 || !strings.Contains(errs, "going back") || !strings.Contains(errs, "interrupted; the earlier version runs again") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

// After `weft upgrade` was killed, the next upgrade rolls back to the version that ran before the killed upgrade,
// unless the plugin serves with another version by now.
func TestUpgradeRecoversFromAKilledUpgrade(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		installed  string
		enabled    bool
		next, want string
	}{
		"disabled, then a good bundle":  {versionHangs, false, "1.2", "1.2"},
		"disabled, then a bad bundle":   {versionHangs, false, versionFails, "1.0"},
		"has failed, then a bad bundle": {versionFails, true, versionFails, "1.0"},
		"serves, then a bad bundle":     {"1.1", true, versionFails, "1.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newPluginHost(t)
			h.upgrade(versionHangs, syscall.SIGKILL)
			h.set(c.installed, c.enabled)
			code, errs := h.upgrade(c.next, nil)
			h.wantRunning(c.want, errs)
			if (code == 0) != (c.next == c.want) {
				t.Errorf("exit code %d: %s", code, errs)
			}
		})
	}
}
