package neutron

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestMain allows for Neutron's start, which takes minutes on a busy machine.
func TestMain(m *testing.M) {
	waittest.Timeout = 5 * time.Minute
	m.Run()
}

// site is Debian's Neutron in a namespace, behind a proxy that can drop a response.
type site struct {
	*Cloud
	url string
	// lose counts down the requests that change something. The proxy drops the response to the request that reaches 0.
	lose atomic.Int32
}

func newSite(t *testing.T) *site {
	t.Helper()
	tree := filepath.Join(cmp.Or(os.Getenv("WEFT_CACHE"), "/var/cache/weft"), "neutron")
	netnstest.Program(t, tree+"/neutron-server")
	ns, dir := netnstest.New(t), t.TempDir()
	var log bytes.Buffer
	c := exec.Command("unshare", "--mount", "--pid", "--kill-child", "testdata/cloud.sh", tree, dir)
	c.Stdout, c.Stderr, c.SysProcAttr = &log, &log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var err error
	ns.Do(func() { err = c.Start() })
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = c.Wait() // the error only reports that the cleanup killed the process
	}()
	t.Cleanup(func() {
		_ = c.Process.Kill()
		<-ended
		if t.Failed() {
			t.Logf("end of Neutron's log:\n%s", log.Bytes()[max(0, log.Len()-4000):])
		}
	})

	s := &site{}
	inside := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, _ string) (c net.Conn, err error) {
		ns.Do(func() { c, err = new(net.Dialer).DialContext(ctx, network, "127.0.0.1:9696") })
		return c, err
	}}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		q.URL.Scheme, q.URL.Host = "http", q.Host
		r, err := inside.RoundTrip(q)
		if err == nil {
			defer func() { _ = r.Body.Close() }()
		}
		if err != nil || q.Method != http.MethodGet && s.lose.Add(-1) == 0 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		w.WriteHeader(r.StatusCode)
		_, _ = io.Copy(w, r.Body)
	}))
	t.Cleanup(proxy.Close)
	s.url = proxy.URL
	waittest.For(t, "Neutron's start", func() (err error) {
		select {
		case <-ended:
			t.Fatal("Neutron has ended")
		default:
		}
		s.Cloud, err = s.open(t, "lab")
		return err
	})
	return s
}

func (s *site) open(t *testing.T, project string) (*Cloud, error) {
	t.Helper()
	return Open(t.Context(), Config{URL: s.url}, environment("OS_PROJECT_ID="+project))
}

func environment(settings ...string) func(string) string {
	return func(name string) (value string) {
		for _, s := range settings {
			if v, ok := strings.CutPrefix(s, name+"="); ok {
				value = v
			}
		}
		return value
	}
}

// add creates a record, as an administrator would, and returns its ID.
func add(t *testing.T, c *Cloud, kind string, f fields) string {
	t.Helper()
	var body map[string]resource
	f["project_id"] = c.project
	if _, err := c.api.Post(t.Context(), c.api.ServiceURL(kind+"s"), fields{strings.ReplaceAll(kind, "-", "_"): f}, &body, nil); err != nil {
		t.Fatal(err)
	}
	return body[strings.ReplaceAll(kind, "-", "_")].ID
}

// all returns the records of a kind whose field has a value.
func all[T record](t *testing.T, s *site, kind, field, value string) []T {
	t.Helper()
	found, err := list[T](t.Context(), s.Cloud, kind, url.Values{field: {value}})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

type call func(context.Context, ipamapi.Request) (ipamapi.Answer, error)

func must(t *testing.T, f call, q ipamapi.Request) ipamapi.Answer {
	t.Helper()
	a, err := f(t.Context(), q)
	if err != nil {
		t.Fatalf("%+v: %v", q, err)
	}
	return a
}

func refused(t *testing.T, f call, q ipamapi.Request, words string) {
	t.Helper()
	if a, err := f(t.Context(), q); !errors.As(err, new(server.Refusal)) || !strings.Contains(err.Error(), words) {
		t.Errorf("%+v: got %+v and error %v, want a refusal with %q", q, a, err, words)
	}
}
