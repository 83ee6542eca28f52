package page

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// browser is a Chromium that is driven over two pipes, by the DevTools protocol.
type browser struct {
	t        *testing.T
	in       *os.File
	messages chan message
	session  string
	id       int
	// consoleErrors are the page's console messages: errors, and violations of its content security policy.
	consoleErrors []string
}

type message struct {
	ID     int
	Method string
	Params json.RawMessage
	Result json.RawMessage
	Error  *struct{ Message string }
}

// browse starts a browser with an empty tab.
func browse(t *testing.T) *browser {
	t.Helper()
	program := netnstest.Program(t, "chromium")
	var ends [4]*os.File
	var err error
	for i := 0; i < 4; i += 2 {
		if ends[i], ends[i+1], err = os.Pipe(); err != nil {
			t.Fatal(err)
		}
	}
	home := t.TempDir()
	c := exec.Command(program, "--headless=new", "--disable-quic", "--remote-debugging-pipe", "--disable-gpu", "--hide-scrollbars",
		"--disable-background-networking", "--disable-component-update", "--no-first-run", "--disable-extensions", "--disable-sync",
		"--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--user-data-dir="+home, "about:blank")
	if os.Geteuid() == 0 {
		c.Args = append(c.Args, "--no-sandbox") // Chromium refuses to run as root with its sandbox.
	}
	c.Env = []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")} // hide the user's settings and the desktop's D-Bus from the browser
	c.ExtraFiles = []*os.File{ends[0], ends[3]}
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	done, err := waittest.Start(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = ends[0].Close(), ends[3].Close()
	b := &browser{t: t, in: ends[1], messages: make(chan message, 1024)}
	t.Cleanup(func() {
		_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL) // kill the whole process group: the browser's children write into the temporary directory
		<-done
		_, _ = ends[1].Close(), ends[2].Close()
	})
	go func() {
		defer close(b.messages)
		for r := bufio.NewReader(ends[2]); ; {
			text, err := r.ReadBytes(0)
			if err != nil {
				return
			}
			var m message
			if json.Unmarshal(text[:len(text)-1], &m) == nil {
				b.messages <- m
			}
		}
	}()
	var target struct{ TargetID string }
	b.call("Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	var attached struct{ SessionID string }
	b.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	b.session = attached.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.call(domain+".enable", nil, nil)
	}
	return b
}

// call sends a DevTools command and waits for its response.
func (b *browser) call(method string, params map[string]any, into any) {
	b.t.Helper()
	b.id++
	text, err := json.Marshal(map[string]any{"id": b.id, "method": method, "params": params, "sessionId": b.session})
	if b.session == "" {
		text, err = json.Marshal(map[string]any{"id": b.id, "method": method, "params": params})
	}
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.in.Write(append(text, 0)); err != nil {
		b.t.Fatal(err)
	}
	for limit := time.After(waittest.Timeout); ; {
		select {
		case m, ok := <-b.messages:
			switch {
			case !ok:
				b.t.Fatalf("%s: the browser has ended", method)
			case m.ID != b.id:
				b.event(m)
				continue
			case m.Error != nil:
				b.t.Fatalf("%s: %s", method, m.Error.Message)
			}
			if into != nil {
				if err := json.Unmarshal(m.Result, into); err != nil {
					b.t.Fatal(err)
				}
			}
			return
		case <-limit:
			b.t.Fatalf("%s: no answer", method)
		}
	}
}

func (b *browser) event(m message) {
	if m.Method == "Log.entryAdded" || m.Method == "Runtime.exceptionThrown" || m.Method == "Runtime.consoleAPICalled" {
		b.consoleErrors = append(b.consoleErrors, string(m.Params))
	}
}

// eval returns the value of an expression, which may be a promise, as text.
func (b *browser) eval(expression string) string {
	b.t.Helper()
	var r struct {
		Result           struct{ Value any }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	b.call("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &r)
	if r.ExceptionDetails != nil {
		b.t.Fatalf("%s: %s", expression, r.ExceptionDetails.Exception.Description)
	}
	if s, ok := r.Result.Value.(string); ok {
		return s
	}
	text, _ := json.Marshal(r.Result.Value)
	return string(text)
}

// wait returns when the expression is true.
func (b *browser) wait(expression string) {
	b.t.Helper()
	err := waittest.Poll(func() error {
		if b.eval("Boolean("+expression+")") != "true" {
			return errors.New("it is false")
		}
		return nil
	})
	if err != nil {
		b.shot("failed")
		b.t.Fatalf("%s: %v; console: %s", expression, err, strings.Join(b.consoleErrors, "\n"))
	}
}

// click clicks on the middle of the first element that matches.
func (b *browser) click(selector string) {
	b.t.Helper()
	var at struct{ X, Y float64 }
	text := b.eval(`(() => { const e = document.querySelector(` + quote(selector) + `); e.scrollIntoView({block: 'nearest'});
		const r = e.getBoundingClientRect(); return JSON.stringify({x: r.x + r.width / 2, y: r.y + r.height / 2}) })()`)
	if err := json.Unmarshal([]byte(text), &at); err != nil {
		b.t.Fatal(err)
	}
	b.press(at.X, at.Y)
}

func (b *browser) press(x, y float64) {
	b.t.Helper()
	for _, kind := range []string{"mouseMoved", "mousePressed", "mouseReleased"} {
		b.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": x, "y": y, "button": "left", "clickCount": 1}, nil)
	}
}

// keys presses keys, one after the other. A single letter is also typed as text.
func (b *browser) keys(list ...string) {
	b.t.Helper()
	codes := map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40}
	for _, k := range list {
		down := map[string]any{"type": "keyDown", "key": k, "windowsVirtualKeyCode": codes[k]}
		if len(k) == 1 {
			down["text"] = k
		} else if k == "Enter" {
			down["text"] = "\r"
		}
		b.call("Input.dispatchKeyEvent", down, nil)
		b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": k, "windowsVirtualKeyCode": codes[k]}, nil)
	}
}

func (b *browser) resize(width, height int) {
	b.t.Helper()
	b.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// shot saves a screenshot of the page as an artifact of the test, which go test -artifacts keeps.
func (b *browser) shot(name string) {
	b.t.Helper()
	b.eval("new Promise(f => requestAnimationFrame(() => requestAnimationFrame(f)))")
	var r struct{ Data string }
	b.call("Page.captureScreenshot", map[string]any{"format": "png"}, &r)
	png, err := base64.StdEncoding.DecodeString(r.Data)
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(b.t.ArtifactDir(), name+".png"), png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

func quote(s string) string {
	text, _ := json.Marshal(s)
	return string(text)
}
