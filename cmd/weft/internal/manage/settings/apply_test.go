package settings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// fakeEngine has one plugin, and containers on one of its networks.
type fakeEngine struct {
	mu      sync.Mutex
	version string
	enabled bool
	full    bool // whether the disk is full, so that only disabling succeeds
	changes []string
	// states has each container's state before and after the first change.
	states map[string][2]engine.Container
}

func (e *fakeEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	object, action := path.Base(path.Dir(r.URL.Path)), path.Base(r.URL.Path)
	states, isContainer := e.states[object]
	switch {
	case r.Method == http.MethodPost && e.full && action != "disable":
		http.Error(w, `{"message":"no space left on device"}`, http.StatusInternalServerError)
	case r.Method == http.MethodPost:
		body, _ := io.ReadAll(r.Body)
		e.changes = append(e.changes, action+" "+object+string(body))
		e.enabled = action == "enable" || e.enabled && action != "disable"
		w.WriteHeader(http.StatusNoContent)
	case action == "networks":
		_, _ = fmt.Fprint(w, `[{"Id":"1","Name":"net","Driver":"weft"}]`)
	case object == "containers":
		var list []string
		for name := range e.states {
			list = append(list, fmt.Sprintf(`{"Id":%q,"Names":[%[1]q],"NetworkSettings":{"Networks":{"net":{}}}}`, name))
		}
		_, _ = fmt.Fprintf(w, "[%s]", strings.Join(list, ","))
	case isContainer:
		c := states[min(len(e.changes), 1)]
		c.ID, c.Name = object, object
		_ = json.NewEncoder(w).Encode(c)
	default:
		_, _ = fmt.Fprintf(w, `{"Id":"0123","Name":"weft","Enabled":%t,"Version":%q}`, e.enabled, e.version)
	}
}

// apply sets SECRET, which is "old" before. The waits for the plugin with the numbers in failing fail.
func (e *fakeEngine) apply(t *testing.T, secret string, failing ...int) (changes, warnings string, err error) {
	t.Helper()
	server := &httptest.Server{Listener: listen(t), Config: &http.Server{Handler: e}}
	server.Start()
	defer server.Close()
	h := Host{Docker: docker.NewClient(server.Listener.Addr().String()), Runner: steps.Runner{Out: io.Discard}}
	h.Warn = func(line string) { warnings += line + "\n" }
	waits := 0
	h.Await = func(context.Context, string) error {
		waits++
		if slices.Contains(failing, waits) {
			return errors.New("broken")
		}
		return nil
	}
	plugin, err := h.Docker.Manage(t.Context(), "weft")
	must(t, err)
	installed := pluginWith(t, "SECRET=old")
	plugin.Config, plugin.Settings, plugin.Dir = installed.Config, installed.Settings, installed.Dir
	plugin.Enabled = !plugin.Enabled // Apply must not trust what was read before its lock.
	_, err = h.Apply(t.Context(), plugin, Change{Values: Values{"SECRET": secret}})
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.ReplaceAll(strings.Join(e.changes, " "), " weft", ""), warnings, err
}

func TestApplyEndsServingOrAsBefore(t *testing.T) {
	const change = `disable set["SECRET=new"] enable`
	for name, c := range map[string]struct {
		disabled, wantErr bool
		secret, want      string
		failing           []int
	}{
		"change":         {secret: "new", want: change},
		"repeat":         {secret: "old"},
		"after a kill":   {disabled: true, secret: "old", want: "enable"},
		"failed before":  {secret: "new", failing: []int{1}, want: change},
		"fails after":    {secret: "new", failing: []int{2}, wantErr: true, want: change + ` disable set["SECRET=old"] enable`},
		"stays disabled": {disabled: true, secret: "old", failing: []int{1}, wantErr: true, want: "enable disable"},
	} {
		e := &fakeEngine{enabled: !c.disabled}
		got, _, err := e.apply(t, c.secret, c.failing...)
		if got != c.want || (err != nil) != c.wantErr {
			t.Errorf("%s: %s, %v; want %s", name, got, err, c.want)
		}
	}
}

func TestApplySaysIfItLeavesThePluginDisabled(t *testing.T) {
	_, _, err := (&fakeEngine{enabled: true, full: true}).apply(t, "new")
	if text := fmt.Sprint(err); !strings.Contains(text, "no space left") || !strings.Contains(text, "the plugin is disabled now") {
		t.Errorf("on a full disk: %v", err)
	}
	_, _, err = (&fakeEngine{enabled: true}).apply(t, "new", 2)
	if err == nil || strings.Contains(err.Error(), "disabled") {
		t.Errorf("after a rollback: %v", err)
	}
}

func TestApplyNamesDamageOfPluginThatDoesNotStart(t *testing.T) {
	_, _, err := new(fakeEngine).apply(t, "old", 1) // Its plugin has no files.
	if err == nil || !strings.Contains(err.Error(), "damaged: rootfs/weft is missing") {
		t.Errorf("got %v, want an error about the plugin's files", err)
	}
}

func TestApplyStartsOnlyContainersThatFailedMeanwhile(t *testing.T) {
	running := engine.Container{State: engine.ContainerState{Running: true}}
	failed := failedContainer("dial unix /run/docker/plugins/0123/weft.sock", false)
	for version, namesRunning := range map[string]bool{"28.5.2": false, "29.0.0": true} {
		e := &fakeEngine{enabled: true, version: version, states: map[string][2]engine.Container{
			"web": {running, running}, "stopped": {running, {}}, "idle": {}, "earlier": {failed, failed},
			"late": {{}, failed}, "restarted": {running, failed},
		}}
		changes, warnings, err := e.apply(t, "new")
		must(t, err)
		if !strings.HasSuffix(changes, "enable start late start restarted") {
			t.Errorf("Docker %s: %s", version, changes)
		}
		if !strings.Contains(warnings, "docker start earlier\n") || strings.Contains(warnings, "disconnect: web\n") != namesRunning {
			t.Errorf("Docker %s: %s", version, warnings)
		}
	}
}

// Docker keeps the error of a failed start for as long as the user leaves the container down.
func TestApplyMakesUpForMissedBootOnlyIfPluginIsStillDisabled(t *testing.T) {
	missed := failedContainer("plugin weft found but disabled", true)
	noPolicy := failedContainer(missed.State.Error, false)
	otherPlugin := failedContainer("plugin my-weft found but disabled", true)
	for _, c := range []struct {
		enabled             bool
		lastChanges, advice string
	}{
		{enabled: false, lastChanges: "enable start web", advice: "docker start job\n"},
		{enabled: true, lastChanges: "enable", advice: "docker start job web\n"},
	} {
		e := &fakeEngine{enabled: c.enabled, states: map[string][2]engine.Container{
			"web": {missed, missed}, "job": {noPolicy, noPolicy}, "other": {otherPlugin, otherPlugin},
		}}
		changes, warnings, err := e.apply(t, "new")
		must(t, err)
		if !strings.HasSuffix(changes, c.lastChanges) || !strings.Contains(warnings, c.advice) {
			t.Errorf("enabled=%t: %s\n%s", c.enabled, changes, warnings)
		}
	}
}

func TestWrongValueIsAnInputErrorEvenWithoutTheLock(t *testing.T) {
	plugin := pluginWith(t)
	plugin.Dir = path.Join(plugin.Dir, "missing")
	_, err := Host{}.Apply(t.Context(), plugin, Change{Values: Values{"LOG_LEVEL": "loud"}})
	if !errors.As(err, new(InputError)) {
		t.Errorf("got %v, want an error about the value", err)
	}
}

func failedContainer(message string, restarts bool) (c engine.Container) {
	c.State.Error = message
	if restarts {
		c.HostConfig.RestartPolicy.Name = "unless-stopped"
	}
	return c
}
