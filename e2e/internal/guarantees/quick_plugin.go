//go:build e2e

package guarantees

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// object is a JSON object.
type object = map[string]any

// pluginProcess is weft serve on a host without Docker.
type pluginProcess struct {
	t        *testing.T
	host     *harness.Machine
	program  string
	settings []string // as NAME=VALUE
	log      harness.Transcript
	cmd      *exec.Cmd // nil while it does not run
	pid      int       // the plugin's own process, a child of cmd

	skipped   time.Duration // the time that has passed beside the real time
	dateShift time.Duration // how far the date was set forward
}

func (p *pluginProcess) stateDir() string    { return filepath.Join(p.host.Dir, "state") }
func (p *pluginProcess) socket() string      { return filepath.Join(p.host.Dir, "plugin.sock") }
func (p *pluginProcess) adminSocket() string { return filepath.Join(p.stateDir(), "admin.sock") }
func (p *pluginProcess) clockFile() string   { return filepath.Join(p.host.Dir, "clock") }

// setClockAhead sets the difference between the real time and that of this and all later processes.
func (p *pluginProcess) setClockAhead(offset time.Duration) {
	p.skipped = offset
	p.writeClock()
}

// stepDate sets the date of this and all later processes forward or back. No time passes.
func (p *pluginProcess) stepDate(step time.Duration) {
	p.dateShift += step
	p.writeClock()
}

func (p *pluginProcess) writeClock() {
	offsets := p.skipped.String()
	if p.dateShift != 0 { // Earlier releases read only one duration.
		offsets += " " + p.dateShift.String()
	}
	draft := p.clockFile() + ".new"
	if err := os.WriteFile(draft, []byte(offsets), 0o600); err != nil {
		p.t.Fatal(err)
	}
	if err := os.Rename(draft, p.clockFile()); err != nil {
		p.t.Fatal(err)
	}
}

func (p *pluginProcess) start() {
	if err := os.MkdirAll(p.stateDir(), 0o700); err != nil {
		p.t.Fatal(err)
	}
	cmd := p.host.Inside(p.program, "serve", "--state", p.stateDir(), "--socket", p.socket())
	cmd.Env = append(cmd.Env, p.settings...)
	cmd.Env = append(cmd.Env, clock.OffsetVariable+"="+p.clockFile())
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	waittest.For(p.t, "weft serves", func() error {
		var status struct{ Phase, Error string }
		err := admin.Get(p.t.Context(), p.adminSocket(), admin.PathStatus, &status)
		if err == nil && status.Phase != "serving" {
			err = fmt.Errorf("its phase is %s %s", status.Phase, status.Error)
		}
		return err
	})
	pid, err := listenerPID(p.socket())
	if err != nil {
		p.t.Fatal(err)
	}
	p.cmd, p.pid = cmd, pid
	p.must("NetworkDriver.GetCapabilities", object{})
	p.must("IpamDriver.GetCapabilities", object{})
}

// listenerPID returns the process that listens on a unix socket.
func listenerPID(socket string) (int, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	file, err := conn.File()
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }()
	peer, err := unix.GetsockoptUcred(int(file.Fd()), unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}

// end sends a signal to the plugin, if it runs, and waits for its end.
func (p *pluginProcess) end(signal unix.Signal) {
	if p.cmd == nil {
		return
	}
	if err := unix.Kill(p.pid, signal); err != nil {
		p.t.Errorf("the plugin has ended by itself: %v", err)
	}
	err := p.cmd.Wait()
	p.cmd = nil
	if err != nil && signal != unix.SIGKILL {
		p.t.Errorf("stop the plugin: %v", err)
	}
}

// call makes a call of the plugin API, and returns the plugin's refusal. response may be nil.
func (p *pluginProcess) call(method string, request object, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		p.t.Fatal(err)
	}
	reply, err := harness.UnixClient(p.socket()).Post("http://plugin/"+method, "", bytes.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	defer func() { _ = reply.Body.Close() }()
	body, err = io.ReadAll(reply.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	if reply.StatusCode != http.StatusOK {
		var refusal struct{ Err string }
		_ = json.Unmarshal(body, &refusal) // The status alone is a refusal too.
		return fmt.Errorf("%s: %s", method, refusal.Err)
	}
	if response == nil {
		return nil
	}
	return json.Unmarshal(body, response)
}

// must is call for methods whose errors Docker ignores. weft has no reason to refuse them.
func (p *pluginProcess) must(method string, request object) {
	if err := p.call(method, request, nil); err != nil {
		p.t.Fatal(err)
	}
}

func (p *pluginProcess) printLog() {
	const lastLines = 60
	lines := strings.Split(p.log.String(), "\n")
	p.t.Logf("end of the plugin's log on %s:\n%s", p.host.Name, strings.Join(lines[max(0, len(lines)-lastLines):], "\n"))
}
