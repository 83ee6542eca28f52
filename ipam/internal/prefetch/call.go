package prefetch

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptrace"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam/options"
)

const (
	// CallTime limits a request with all its calls. The engine waits 10 s.
	CallTime    = 8 * time.Second
	maxResponse = 1 << 20 // the size limit of a response, in bytes
	// silentTime is how long requests skip a server after a call has timed out. Otherwise, each container would wait at
	// boot.
	silentTime = 30 * time.Second
)

// unreachableError means that the server neither executed nor refused a call, as far as this host knows.
type unreachableError struct {
	error
	untouched bool // the call cannot have changed anything
}

func isUnreachable(err error) bool { return errors.As(err, new(unreachableError)) }

// server is the state of one address server, identified by its URL.
type server struct {
	url      string
	timedOut atomic.Pointer[time.Time] // when the last call timed out; nil if it did not

	joining token // a lock that is held while a network is requested or released
}

// silent reports whether the last call to the server timed out less than silentTime ago.
func (v *server) silent(now time.Time) bool {
	at := v.timedOut.Load()
	return at != nil && now.Sub(*at) < silentTime
}

func (v *server) errorf(format string, a ...any) error {
	return fmt.Errorf("address server %s %w", v.url, fmt.Errorf(format, a...))
}

// token is a lock whose acquisition can be canceled by a context.
type token chan struct{}

func (v *server) with(ctx context.Context, t token, f func() error) error {
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		return f()
	case <-ctx.Done():
		return unreachableError{v.errorf("has not answered an earlier call"), true}
	}
}

// call sends one request to the server. Each call has its own connection, so a new token or CA applies at once.
func (c *Client) call(ctx context.Context, v *server, name string, q ipamapi.Request) (a ipamapi.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.CallTime)
	defer cancel()
	var timedOut *time.Time
	defer func() { v.timedOut.Store(timedOut) }()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	q.Host, q.HostName = c.ID, c.Name
	body, _ := json.Marshal(q) // marshaling a Request cannot fail
	t, base, secret, err := c.transport(v.url)
	req, rerr := http.NewRequestWithContext(ctx, http.MethodPost, base+"/"+name, bytes.NewReader(body))
	if err = cmp.Or(err, rerr); err != nil {
		return a, unreachableError{v.errorf("cannot be asked: %w", err), true}
	}
	req.Header.Set("Content-Type", "application/json")
	sanitize := func(s string) string { // sanitize turns the server's text into one short line without the bearer token
		if secret != "" {
			s = strings.ReplaceAll(s, secret, "TOKEN")
		}
		return terminal.Printable(fmt.Sprintf("%.300s", strings.Join(strings.Fields(s), " ")))
	}
	if secret != "" {
		req.Header.Set("Authorization", "Bearer "+secret)
	}
	resp, err := t.RoundTrip(req) // unlike an http.Client, a Transport follows no redirects
	if err == nil {
		defer func() { _ = resp.Body.Close() }()
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	}
	if err != nil {
		var dial *net.OpError
		switch name := options.ServerName(v.url); {
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			now := c.Now()
			timedOut = &now
			err = errors.New("the call timed out")
		case errors.As(err, &dial) && dial.Net == "unix": // the original error has the socket's path inside the plugin, which users do not know
			err = fmt.Errorf("%s in weft's state directory: %w", name, dial.Err)
		case errors.As(err, new(x509.UnknownAuthorityError)):
			err = fmt.Errorf("its certificate is from an %s; write its CA's certificate%s.crt in weft's state directory",
				errtext.UnknownAuthority, errtext.ToServerFile+name)
		}
		return a, unreachableError{v.errorf("does not answer: %s", sanitize(err.Error())), !connected.Load()}
	}
	err = json.Unmarshal(body, &a)
	switch code := resp.StatusCode; {
	case code == http.StatusConflict && a.Pending:
		return a, pendingError{v.errorf("refuses: %s", sanitize(a.Error))}
	case code == http.StatusBadRequest || code == http.StatusConflict:
		return a, v.errorf("refuses: %s", sanitize(cmp.Or(a.Error, "it gives no reason")))
	case code != http.StatusOK:
		return a, unreachableError{v.errorf("answers with status %d: %s", code, sanitize(cmp.Or(a.Error, http.StatusText(code)))), code >= 300 && code < 500}
	case err != nil:
		return a, unreachableError{v.errorf("sends an unreadable response: %s", sanitize(err.Error())), false}
	}
	return a, nil
}

// transport returns the HTTP transport for a server, which uses no proxy, with the base URL and the bearer token.
func (c *Client) transport(url string) (t *http.Transport, base, secret string, err error) {
	t = &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10}
	name := options.ServerName(url)
	if strings.HasPrefix(url, "unix:") {
		t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(c.Dir, name))
		}
		return t, "http://localhost", "", nil
	}
	file := filepath.Join("servers", name)
	text, err := input.ReadFile(filepath.Join(c.Dir, file+".token"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return t, "", "", unreadableFile(name+".token", err)
	}
	secret = strings.TrimSpace(string(text))
	if secret == "" || strings.ContainsFunc(secret, unicode.IsControl) {
		return t, "", "", fmt.Errorf("no token; write it, as one line of ASCII,%s.token in weft's state directory", errtext.ToServerFile+name)
	}
	if text, err = input.ReadFile(filepath.Join(c.Dir, file+".crt")); !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return t, "", "", unreadableFile(name+".crt", err)
		}
		t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return t, "", "", fmt.Errorf("%s.crt in weft's state directory has no certificate; write the CA's in PEM form, or remove the file", file)
		}
	}
	return t, strings.TrimSuffix(url, "/"), secret, nil
}

// unreadableFile returns the error about a token or a certificate that input.ReadFile has refused. It leaves out the
// file's path inside the plugin, which users do not know.
func unreadableFile(name string, err error) error {
	cause := cmp.Or(errors.Unwrap(err), err)
	return fmt.Errorf("cannot read what was written%s in weft's state directory: %w", errtext.ToServerFile+name, cause)
}
