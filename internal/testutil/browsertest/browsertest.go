// Package browsertest drives a headless Chromium, for the tests of the web page.
package browsertest

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Browser is a Chromium that is driven over two pipes, by the DevTools protocol.
type Browser struct {
	T        *testing.T // the test that the methods fail
	in       *os.File
	messages chan message
	session  string
	id       int
	// ConsoleErrors are the page's console messages: errors, and violations of its content security policy.
	ConsoleErrors []string
}

type message struct {
	ID     int
	Method string
	Params json.RawMessage
	Result json.RawMessage
	Error  *struct{ Message string }
}

// Start starts a browser with an empty tab. A wrapper, such as nsenter with its arguments, runs the browser's command.
func Start(t *testing.T, wrapper ...string) *Browser {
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
	args := append(slices.Clone(wrapper), program, "--headless=new", "--disable-quic", "--remote-debugging-pipe", "--disable-gpu", "--hide-scrollbars",
		"--disable-background-networking", "--disable-component-update", "--no-first-run", "--disable-extensions", "--disable-sync",
		"--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--user-data-dir="+home, "about:blank")
	c := exec.Command(args[0], args[1:]...)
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
	b := &Browser{T: t, in: ends[1], messages: make(chan message, 1024)}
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
	b.Call("Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	var attached struct{ SessionID string }
	b.Call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	b.session = attached.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.Call(domain+".enable", nil, nil)
	}
	return b
}

// Call sends a DevTools command and waits for its response.
func (b *Browser) Call(method string, params map[string]any, into any) {
	b.T.Helper()
	b.id++
	text, err := json.Marshal(map[string]any{"id": b.id, "method": method, "params": params, "sessionId": b.session})
	if b.session == "" {
		text, err = json.Marshal(map[string]any{"id": b.id, "method": method, "params": params})
	}
	if err != nil {
		b.T.Fatal(err)
	}
	if _, err := b.in.Write(append(text, 0)); err != nil {
		b.T.Fatal(err)
	}
	for limit := time.After(waittest.Timeout); ; {
		select {
		case m, ok := <-b.messages:
			switch {
			case !ok:
				b.T.Fatalf("%s: the browser has ended", method)
			case m.ID != b.id:
				b.event(m)
				continue
			case m.Error != nil:
				b.T.Fatalf("%s: %s", method, m.Error.Message)
			}
			if into != nil {
				if err := json.Unmarshal(m.Result, into); err != nil {
					b.T.Fatal(err)
				}
			}
			return
		case <-limit:
			b.T.Fatalf("%s: no answer", method)
		}
	}
}

func (b *Browser) event(m message) {
	if m.Method == "Log.entryAdded" || m.Method == "Runtime.exceptionThrown" || m.Method == "Runtime.consoleAPICalled" {
		b.ConsoleErrors = append(b.ConsoleErrors, string(m.Params))
	}
}

// Navigate enters an address, as in the address bar.
func (b *Browser) Navigate(url string) {
	b.T.Helper()
	b.Call("Page.navigate", map[string]any{"url": url}, nil)
}

// Eval returns the value of an expression, which may be a promise, as text.
func (b *Browser) Eval(expression string) string {
	b.T.Helper()
	var r struct {
		Result           struct{ Value any }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	b.Call("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &r)
	if r.ExceptionDetails != nil {
		b.T.Fatalf("%s: %s", expression, r.ExceptionDetails.Exception.Description)
	}
	if s, ok := r.Result.Value.(string); ok {
		return s
	}
	text, _ := json.Marshal(r.Result.Value)
	return string(text)
}

// Wait returns when the expression is true.
func (b *Browser) Wait(expression string) {
	b.T.Helper()
	err := waittest.Poll(func() error {
		if b.Eval("Boolean("+expression+")") != "true" {
			return errors.New("it is false")
		}
		return nil
	})
	if err != nil {
		b.Shot("failed")
		b.T.Fatalf("%s: %v; console: %s", expression, err, strings.Join(b.ConsoleErrors, "\n"))
	}
}

// Click clicks on the middle of the first element that matches.
func (b *Browser) Click(selector string) {
	b.T.Helper()
	var at struct{ X, Y float64 }
	text := b.Eval(`(() => { const e = document.querySelector(` + strconv.Quote(selector) + `); e.scrollIntoView({block: 'nearest'});
		const r = e.getBoundingClientRect(); return JSON.stringify({x: r.x + r.width / 2, y: r.y + r.height / 2}) })()`)
	if err := json.Unmarshal([]byte(text), &at); err != nil {
		b.T.Fatal(err)
	}
	b.Press(at.X, at.Y)
}

// Press clicks on a point of the window.
func (b *Browser) Press(x, y float64) {
	b.T.Helper()
	for _, kind := range []string{"mouseMoved", "mousePressed", "mouseReleased"} {
		b.Call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": x, "y": y, "button": "left", "clickCount": 1}, nil)
	}
}

// Keys presses keys, one after the other. A single letter is also typed as text.
func (b *Browser) Keys(list ...string) {
	b.T.Helper()
	codes := map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40}
	for _, k := range list {
		down := map[string]any{"type": "keyDown", "key": k, "windowsVirtualKeyCode": codes[k]}
		if len(k) == 1 {
			down["text"] = k
		} else if k == "Enter" {
			down["text"] = "\r"
		}
		b.Call("Input.dispatchKeyEvent", down, nil)
		b.Call("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": k, "windowsVirtualKeyCode": codes[k]}, nil)
	}
}

// Resize sets the size of the window.
func (b *Browser) Resize(width, height int) {
	b.T.Helper()
	b.Call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// Shot saves a screenshot of the page as an artifact of the test, which go test -artifacts keeps.
func (b *Browser) Shot(name string) {
	b.T.Helper()
	b.Eval("new Promise(f => requestAnimationFrame(() => requestAnimationFrame(f)))")
	var r struct{ Data string }
	b.Call("Page.captureScreenshot", map[string]any{"format": "png"}, &r)
	png, err := base64.StdEncoding.DecodeString(r.Data)
	if err != nil {
		b.T.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(b.T.ArtifactDir(), name+".png"), png, 0o644); err != nil {
		b.T.Fatal(err)
	}
}
