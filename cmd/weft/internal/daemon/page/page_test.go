package page

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input/inputtest"
)

// serve passes a request to h as if it came from one address to another.
func serve(h http.Handler, method, url, from, to string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, url, nil)
	r.RemoteAddr = from
	addr, _ := net.ResolveTCPAddr("tcp", to)
	r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, net.Addr(addr)))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// The static files reveal nothing about the host and are public. The data needs the token.
func TestDataNeedsTokenButStaticFilesDoNot(t *testing.T) {
	const me, wire, other = "127.0.0.1:9100", "192.168.1.11:9100", "192.168.1.50:40000"
	c := shop().config()
	open := New(c)
	c.OpenTopology = false
	shut := New(c)
	for name, tt := range map[string]struct {
		h                     http.Handler
		method, url, from, to string
		header                []string
		want                  int
	}{
		"this host":            {open, "GET", "http://localhost:9100/data", "127.0.0.1:5", me, nil, 200},
		"no token":             {shut, "GET", "http://weft.example/data", other, wire, nil, 401},
		"no token, this host":  {shut, "GET", "http://localhost/data", "127.0.0.1:5", me, nil, 401},
		"wrong token":          {shut, "GET", "http://weft.example/data", other, wire, []string{"Authorization", "Bearer 0123456789abcdeF"}, 401},
		"token in the address": {shut, "GET", "http://weft.example/data?token=0123456789abcdef", other, wire, nil, 401},
		"token":                {shut, "GET", "http://weft.example/data", other, wire, []string{"Authorization", "Bearer 0123456789abcdef"}, 200},
		"files need none":      {shut, "GET", "http://weft.example/", other, wire, nil, 200},
		"nothing else":         {open, "GET", "http://localhost/files/page.js", "127.0.0.1:5", me, nil, 404},
		"no way up":            {open, "GET", "http://localhost/%2e%2e/page.go", "127.0.0.1:5", me, nil, 404},
	} {
		w := serve(tt.h, tt.method, tt.url, tt.from, tt.to, tt.header...)
		if w.Code != tt.want {
			t.Errorf("%s: %d, want %d: %s", name, w.Code, tt.want, w.Body)
		}
		h := w.Result().Header
		if csp := h.Get("Content-Security-Policy"); !strings.Contains(csp, "default-src 'none'") || !strings.Contains(csp, "frame-ancestors 'none'") ||
			strings.Contains(csp, "unsafe") || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Set-Cookie") != "" {
			t.Errorf("%s: headers %v", name, h)
		}
		if w.Code >= 400 && strings.Contains(w.Body.String(), "10.44.") {
			t.Errorf("%s: the refusal tells of networks", name)
		}
	}
}

// The page loads only its own files, and each file has the right content type.
func TestStaticFilesAreSelfContainedAndCacheable(t *testing.T) {
	h := New(shop().config())
	get := func(path string, header ...string) *httptest.ResponseRecorder {
		return serve(h, "GET", "http://localhost"+path, "127.0.0.1:5", "127.0.0.1:80", header...)
	}
	for path, want := range map[string]string{
		"/": "text/html", "/page.js": "text/javascript", "/cytoscape.mjs": "text/javascript",
		"/page.css": "text/css", "/icon.svg": "image/svg+xml",
	} {
		w := get(path)
		if got := w.Header().Get("Content-Type"); w.Code != 200 || got != want+"; charset=utf-8" {
			t.Errorf("%s: %d %s", path, w.Code, got)
		}
		if again := get(path, "If-None-Match", w.Header().Get("ETag")); again.Code != http.StatusNotModified {
			t.Errorf("%s again: %d", path, again.Code)
		}
		if path != "/cytoscape.mjs" && path != "/icon.svg" && strings.Contains(w.Body.String(), "://") {
			t.Errorf("%s names another host", path)
		}
	}
}

// The embedded graph library must be the one that `make cytoscape` fetches.
func TestEmbeddedCytoscapeMatchesItsChecksum(t *testing.T) {
	sums, err := os.ReadFile("cytoscape.sha256")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"files/cytoscape.mjs", "files/cytoscape.LICENSE.txt"} {
		b, err := files.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if line := fmt.Sprintf("%x  %s\n", sha256.Sum256(b), name); !strings.Contains(string(sums), line) {
			t.Errorf("cytoscape.sha256 has no %s", line)
		}
	}
}

// Browsers share a snapshot of the host, and each browser gets the topology only once.
func TestDataSendsTopologyOnlyWhenItChanged(t *testing.T) {
	s, queried, drawn := shop(), 0, 0
	c := s.config()
	c.Reports = func() []cluster.Report { drawn++; return s.reports }
	c.Watch = hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) { queried++; return s.Host, nil },
		func(func(string, datapath.Traffic)) error { return errors.New("no\x1b[2Jcounters") })
	h := New(c)
	get := func(query string) (a response) {
		w := serve(h, "GET", "http://localhost/data"+query, "127.0.0.1:5", "127.0.0.1:80")
		if err := json.NewDecoder(w.Body).Decode(&a); err != nil || w.Code != 200 {
			t.Fatal(w.Code, err)
		}
		return a
	}
	first := get("")
	if len(first.Picture) == 0 || first.Error != "traffic: no?[2Jcounters" {
		t.Errorf("first answer: %s, %q", first.Picture, first.Error)
	}
	if again := get("?have=" + first.Revision); len(again.Picture) != 0 || again.Revision != first.Revision {
		t.Errorf("second answer: %s", again.Picture)
	}
	if old := get("?have=old"); len(old.Picture) == 0 {
		t.Error("a browser with an old picture got none")
	}
	if queried != 1 || drawn != 1 {
		t.Errorf("the host was asked %d times within a second, and drawn %d times", queried, drawn)
	}
}

// While the status query hangs, only a bounded number of requests wait for it.
func TestWaitingDataRequestsAreLimited(t *testing.T) {
	c, release := shop().config(), make(chan struct{})
	c.Watch = hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) {
		<-release
		return hoststatus.Host{}, errors.New("too late")
	}, nil)
	srv := httptest.NewServer(New(c))
	defer srv.Close()
	codes := make(chan int)
	for range maxWaiting + 8 {
		go func() {
			r, err := http.Get(srv.URL + "/data")
			if err != nil {
				codes <- 0
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			_ = r.Body.Close()
			codes <- r.StatusCode
		}()
	}
	for range 8 {
		if code := <-codes; code != http.StatusServiceUnavailable {
			t.Errorf("a request too many: %d", code)
		}
	}
	close(release)
	for range maxWaiting {
		if code := <-codes; code != http.StatusServiceUnavailable {
			t.Errorf("a failed status: %d", code)
		}
	}
}

func TestTokenFileIsReadInAnyTextEncoding(t *testing.T) {
	const token = "0123456789abcdef"
	dir := t.TempDir()
	for form, data := range inputtest.Files(token + "\n") {
		if err := os.WriteFile(filepath.Join(dir, TokenFile), data, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Token(dir)
		if err != nil || got != token {
			t.Errorf("%s: got %q, %v", form, got, err)
		}
	}
}

func TestTokenIsCreatedOnceAndStaysPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new") // a plugin starts the page before it opens its state
	first, err := Token(dir)
	if err != nil || len(first) < minTokenLength {
		t.Fatal(first, err)
	}
	if again, err := Token(dir); again != first || err != nil {
		t.Errorf("%q, then %q: %v", first, again, err)
	}
	name := filepath.Join(dir, TokenFile)
	if i, err := os.Stat(name); err != nil || i.Mode().Perm() != 0o600 {
		t.Errorf("%v %v", i, err)
	}
	if err := os.WriteFile(name, []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Token(dir); err == nil {
		t.Errorf("an empty file gives the token %q", got)
	}
}
