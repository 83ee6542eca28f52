package admin_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/pipetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

type document struct {
	Networks []string
}

// serve serves an admin socket with the given status handler until the test ends.
func serve(t *testing.T, status func(context.Context) (any, error)) (socket string, stop func() error) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "admin.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- admin.Serve(ctx, l, map[string]admin.Call{
			admin.PathStatus: func(ctx context.Context, _ []byte) (any, error) { return status(ctx) },
			admin.PathSecret: func(_ context.Context, body []byte) (any, error) {
				if string(body) != `"please"` {
					return nil, fmt.Errorf("%s is not please", body)
				}
				return struct{}{}, nil
			},
		}, log)
	}()
	stop = func() error {
		cancel()
		select {
		case err := <-done:
			done <- err
			return err
		case <-time.After(waittest.Timeout):
			return errors.New("Serve did not return")
		}
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return socket, stop
}

func TestGetDecodesTheStatusResponse(t *testing.T) {
	socket, _ := serve(t, func(context.Context) (any, error) { return document{[]string{"n1", "n2"}}, nil })
	for range 2 {
		var got document
		if err := admin.Get(t.Context(), socket, admin.PathStatus, &got); err != nil {
			t.Fatal(err)
		}
		if strings.Join(got.Networks, " ") != "n1 n2" {
			t.Errorf("got %v", got)
		}
	}
}

func TestPostDeliversRequestAndReportsErrors(t *testing.T) {
	socket, _ := serve(t, func(context.Context) (any, error) { return nil, nil })
	if err := admin.Post(t.Context(), socket, admin.PathSecret, "please", new(any)); err != nil {
		t.Error(err)
	}
	for path, part := range map[string]string{admin.PathSecret: "is not please", admin.PathStatus: "takes GET only"} {
		err := admin.Post(t.Context(), socket, path, "now", new(any))
		if err == nil || !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), socket) {
			t.Errorf("%s: %v, want %q", path, err, part)
		}
	}
	if err := admin.Get(t.Context(), socket, admin.PathSecret, new(any)); err == nil || !strings.Contains(err.Error(), "takes POST only") {
		t.Error(err)
	}
	if err := admin.Post(t.Context(), socket, "/v1/later", "", new(any)); err == nil || !strings.Contains(err.Error(), "weft-plugin/weft install") {
		t.Errorf("an unknown path: %v", err)
	}
	err := admin.Post(t.Context(), socket, admin.PathSecret, strings.Repeat("x", 1<<20), new(any))
	if err == nil || !strings.Contains(err.Error(), "too large") {
		t.Error(err)
	}
}

func TestGetErrorsNameTheSocketAndCause(t *testing.T) {
	socket, stop := serve(t, func(context.Context) (any, error) { return nil, errors.New("read links: interrupted") })
	unencodable, _ := serve(t, func(context.Context) (any, error) { return func() {}, nil })
	for _, c := range []struct{ socket, path, part string }{
		{socket, admin.PathStatus, "read links: interrupted"},
		{socket, "/v1/other", "nothing at /v1/other"},
		{unencodable, admin.PathStatus, "cannot be encoded"},
		{socket + "x", admin.PathStatus, "no such file"},
	} {
		var got document
		err := admin.Get(t.Context(), c.socket, c.path, &got)
		if err == nil || !strings.Contains(err.Error(), c.part) || !strings.Contains(err.Error(), c.socket) {
			t.Errorf("%s: %v, want %q", c.path, err, c.part)
		}
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if err := admin.Get(t.Context(), socket, admin.PathStatus, &document{}); err == nil {
		t.Error("answered after stop")
	}
}

// A status call that hangs delays the shutdown and its client only by the grace period.
func TestShutdownAbortsHangingCallAfterGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := make(chan struct{})
		calls := map[string]admin.Call{admin.PathStatus: func(ctx context.Context, _ []byte) (any, error) {
			close(asked)
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		l := pipetest.Listen()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		done := make(chan error, 1)
		go func() { done <- admin.Serve(ctx, l, calls, logrus.New()) }()
		conn, err := l.Dial()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, "GET /v1/status HTTP/1.0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		<-asked
		start := time.Now()
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if answer, _ := io.ReadAll(conn); len(answer) > 0 {
			t.Errorf("the caller got an answer: %q", answer)
		}
		if took := time.Since(start); took != 2*time.Second {
			t.Errorf("the stop took %v, want 2 s", took)
		}
	})
}

func TestStatusPathRejectsDeleteMethod(t *testing.T) {
	socket, _ := serve(t, func(context.Context) (any, error) { return document{}, nil })
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "DELETE /v1/status HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(conn)
	if err != nil || !strings.Contains(string(b), "405") {
		t.Errorf("got %q %v, want 405", b, err)
	}
}

// On the host, the path of a managed plugin's state is longer than a socket address.
func TestGetReachesSocketWithOverlongPath(t *testing.T) {
	short, _ := serve(t, func(context.Context) (any, error) { return document{[]string{"n1"}}, nil })
	deep := filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	if err := os.Mkdir(deep, 0o700); err != nil {
		t.Fatal(err)
	}
	long := filepath.Join(deep, "admin.sock")
	if err := os.Rename(short, long); err != nil {
		t.Fatal(err)
	}
	var got document
	if err := admin.Get(t.Context(), long, admin.PathStatus, &got); err != nil || len(got.Networks) != 1 {
		t.Errorf("got %v %v", got, err)
	}
	err := admin.Get(t.Context(), long+"x", admin.PathStatus, &got)
	if err == nil || strings.Contains(err.Error(), "/proc/self") || !strings.Contains(err.Error(), long) {
		t.Errorf("got %v, want an error about %s", err, long)
	}
}
