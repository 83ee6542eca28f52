package pin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/enginetest"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// dockerScript fails if its arguments match $FAIL. The file stopped exists between docker stop and docker start.
const dockerScript = `#!/bin/sh
case "$*" in
$FAIL) echo "no such subnet" >&2; exit 1;;
stop*) : >stopped;;
start*) rm -f stopped;;
esac
`

const (
	webJSON = `{"ID": "1", "Name": "/web", "State": {"Running": true}, "Config": {}, "NetworkSettings": {"Networks": {
		"lan": {"NetworkID": "lan", "EndpointID": "e", "IPAddress": "10.0.0.2", "MacAddress": "02:00:00:00:00:07"},
		"back": {"IPAddress": "10.0.1.2"}}}}`
	sidecarJSON = `{"ID": "2", "Name": "/side", "State": {"Running": true}, "HostConfig": {"NetworkMode": "container:1"}}`
	stackJSON   = `{"ID": "3", "Name": "/app", "Config": {"Labels": {"com.docker.compose.project": "stack",
		"com.docker.compose.oneoff": "False",
		"com.docker.compose.project.working_dir": "/nonexistent", "com.docker.compose.project.config_files": "compose.yaml"}},
		"NetworkSettings": {"Networks": {"lan": {"IPAddress": "10.0.0.3"}}}}`
)

func hostWithScript(t *testing.T) Options {
	t.Helper()
	dir := t.TempDir()
	o := Options{
		StateDir: dir, LANs: map[string]bool{"lan": true},
		Engine: &engine.Engine{Version: "28.5.2", Containers: []engine.Container{{ID: "1"}, {ID: "2"}, {ID: "3"}}},
	}
	o.Host.Docker.CLI = steps.Program{Name: filepath.Join(dir, "docker"), Dir: dir}
	o.Host.Send = func(context.Context, ipam.Order) error { return nil }
	o.Host.UpCommand = func(engine.Container) string { return "" }
	for name, pool := range map[string]string{"lan": "10.0.0.0/24", "back": "10.0.1.0/24"} {
		o.Engine.Networks = append(o.Engine.Networks, engine.Network{ID: name, Name: name, Scope: "local"})
		o.Networks = append(o.Networks, status.Network{ID: name, Subnets: []status.Subnet{{Pool: netip.MustParsePrefix(pool)}}})
	}
	if err := os.WriteFile(o.Host.Docker.CLI.Name, []byte(dockerScript), 0o700); err != nil {
		t.Fatal(err)
	}
	return o
}

// engineWith returns an engine that has the containers, in the state that dockerScript has left in a directory.
func engineWith(t *testing.T, version, dir string, containers []string) engine.Client {
	t.Helper()
	mux := http.NewServeMux()
	var listed []any
	mux.HandleFunc("/containers/json", func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.RawQuery, trialLabel) {
			_, _ = fmt.Fprint(w, "[]")
			return
		}
		_ = json.NewEncoder(w).Encode(listed)
	})
	mux.HandleFunc("/info", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"DockerRootDir": dir, "Containers": len(containers), "ServerVersion": version})
	})
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, `{"APIVersion": "1.51"}`) })
	for _, text := range containers {
		var c engine.Container
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			t.Fatal(err)
		}
		listed = append(listed, map[string]any{"Id": c.ID, "Names": []string{"/" + c.Name}, "State": "running", "HostConfig": c.HostConfig})
		inspect := func(w http.ResponseWriter, _ *http.Request) {
			now := c
			now.State.Status = "running"
			if _, err := os.Stat(filepath.Join(dir, "stopped")); err == nil {
				now.State.Status, now.State.Running = "exited", false
			}
			_ = json.NewEncoder(w).Encode(now)
		}
		mux.HandleFunc("/containers/"+c.ID+"/json", inspect)
		mux.HandleFunc("/containers/"+c.Name+"/json", inspect)
	}
	return engine.NewClient(enginetest.Serve(t, mux))
}

// transcript plans and runs the command, and returns its output and error.
func transcript(ctx context.Context, t *testing.T, o Options, fail string, containers ...string) string {
	t.Helper()
	o.Host.Docker.Client = engineWith(t, o.Engine.Version, o.Host.Docker.CLI.Dir, containers)
	o.Host.Docker.CLI.Env = []string{"FAIL=" + fail}
	p, err := NewPlan(ctx, o)
	if err != nil {
		return "refused: " + err.Error()
	}
	defer p.Close()
	var out strings.Builder
	lines, err := p.Run(ctx, steps.Runner{Out: &out, DryRun: o.DryRun})
	return fmt.Sprint(p.Describe(), out.String(), lines, err)
}

func wantTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("no %q in: %s", text, got)
		}
	}
}

func TestJournalSurvivesFailedConnectAndDryRun(t *testing.T) {
	o := hostWithScript(t)
	failPin := true
	o.Host.Send = func(_ context.Context, order ipam.Order) error {
		if order.Do == "unpin" && failPin {
			return errors.New("the plugin is gone")
		}
		return nil
	}
	wantTexts(t, transcript(t.Context(), t, o, "*--ip 10.0.0.2 lan web", webJSON), "Undoing", "the change is unfinished")
	failPin = false
	dry := o
	dry.DryRun = true
	wantTexts(t, transcript(t.Context(), t, dry, "", webJSON), "did not finish", "Dry run")
	renamed := strings.Replace(webJSON, "/web", "/old", 1)
	wantTexts(t, transcript(t.Context(), t, o, "", renamed), "--ip 10.0.0.2 lan old", "start old", "The earlier command is finished")
}

func TestInterruptFinishesJob(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o := hostWithScript(t)
	o.Host.Send = func(_ context.Context, order ipam.Order) error {
		if order.Do == "pin" {
			cancel()
		}
		return nil
	}
	wantTexts(t, transcript(ctx, t, o, "", webJSON), "The addresses are pinned")
}

func TestOnlyLANMustHaveSubnet(t *testing.T) {
	o := hostWithScript(t)
	wantTexts(t, transcript(t.Context(), t, o, "*--ip 10.0.0.2*", webJSON), "refused: network lan: created without a subnet")
	wantTexts(t, transcript(t.Context(), t, o, "*--ip 10.0.1.2*", webJSON), "can still change", "The addresses are pinned")
}

func TestChosenMACIsNotLost(t *testing.T) {
	o := hostWithScript(t)
	web := strings.Replace(webJSON, "{}", `{"MacAddress": "02:00:00:00:00:07"}, "HostConfig": {"NetworkMode": "lan"}`, 1)
	wantTexts(t, transcript(t.Context(), t, o, "", web), "refused: ", "run it again with ", "--ip 10.0.0.2 on lan")
	o.Engine.Version = "20.10.24"
	wantTexts(t, transcript(t.Context(), t, o, "", web), "The addresses are pinned")
}

func TestProjectWithoutFilesIsLeftOut(t *testing.T) {
	got := transcript(t.Context(), t, hostWithScript(t), "", webJSON, stackJSON)
	wantTexts(t, got, "Left out: project stack", "start web", "not all containers were included")
}

func TestOlderPinIsNamed(t *testing.T) {
	o := hostWithScript(t)
	o.Pins = []poolstatus.Pin{{Name: "web", Address: netip.MustParseAddr("10.0.0.9")}}
	wantTexts(t, transcript(t.Context(), t, o, "", webJSON), "weft address forget 10.0.0.9")
}

func TestClosingPortsAreNamed(t *testing.T) {
	o := hostWithScript(t)
	target := netip.MustParseAddrPort("10.0.0.2:80")
	o.Endpoints = []status.Endpoint{{ID: "e", Ports: []status.Port{
		{Proto: "tcp", Host: "0.0.0.0:80", Container: target},
		{Proto: "tcp", Host: "127.0.0.1:8080", Container: target, Added: true},
		{Proto: "udp", Host: "[::]:90", Container: target, More: 1, Added: true},
	}}}
	wantTexts(t, transcript(t.Context(), t, o, "", webJSON), "weft publish web 127.0.0.1:8080:80/tcp '[::]:90-91:80-81/udp'")
	for i := range o.Networks {
		o.Networks[i].SavedPorts = map[string][]string{"web": {"127.0.0.1:8080:80/tcp"}}
	}
	if got := transcript(t.Context(), t, o, "", webJSON); strings.Contains(got, "weft publish") {
		t.Errorf("a note on saved ports: %s", got)
	}
}
