// Package rest exchanges JSON with one API of the site. It talks to that host alone, within limits of time and size,
// and keeps the credentials out of its errors.
package rest

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/input"
)

const (
	// PageSize and MaxPages limit the size and the number of a search's result pages.
	PageSize, MaxPages = 500, 200

	requestTime = 20 * time.Second
	maxResponse = 8 << 20 // the maximum size of a response body, in bytes
	maxMessage  = 300     // the maximum length of an error message that is passed on, in characters
)

// Config describes an API.
type Config struct {
	Name          string   // the IPAM system's name, for use in messages
	URL           string   // the base URL of all paths
	CAFile        string   // if CAFile is empty, the system's CAs are trusted
	OldCiphers    bool     // OldCiphers also offers RSA key exchange, which has no forward secrecy
	Authorization string   // the value of the Authorization header
	Secrets       []string // strings that are masked in errors
	SessionCookie string   // the name of the cookie that replaces Authorization after a login, if the system has one
	// Reload may be nil. After a rejected login, it returns the credentials that replace Authorization and Secrets.
	Reload func() (Credentials, error)
}

// Client is safe for concurrent use.
type Client struct {
	config      Config
	http        *http.Client
	session     atomic.Pointer[string] // the value of the session cookie, or nil
	credentials atomic.Pointer[Credentials]
	logins      logins
}

// New returns a client. It checks the URL and reads the CA certificate.
func New(c Config) (*Client, error) {
	u, err := url.Parse(c.URL)
	if err != nil || u.Host == "" || u.User != nil || strings.ContainsAny(c.URL, "?#") {
		return nil, fmt.Errorf("the URL of %s is malformed; write https://HOST/PATH, without credentials or a query", c.Name)
	}
	if a, _ := netip.ParseAddr(u.Hostname()); u.Scheme != "https" && (u.Scheme != "http" || !a.IsLoopback()) {
		return nil, fmt.Errorf("%s: credentials leave this machine only over HTTPS; write https://%s", c.URL, u.Host)
	}
	var roots *x509.CertPool
	if c.CAFile != "" {
		text, err := input.ReadFile(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("--ca: %w", err)
		}
		if roots = x509.NewCertPool(); !roots.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--ca %s: the file has no certificate; give one in PEM format", c.CAFile)
		}
	}
	c.URL = strings.TrimRight(c.URL, "/") + "/"
	client := &Client{config: c, logins: logins{turn: make(chan struct{}, 1)}, http: &http.Client{
		Timeout:       requestTime,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			TLSClientConfig: tlsConfig(roots, c.OldCiphers), MaxConnsPerHost: 8, MaxIdleConnsPerHost: 8, IdleConnTimeout: 30 * time.Second,
		},
	}}
	client.credentials.Store(&Credentials{c.Authorization, c.Secrets})
	return client, nil
}

// tlsConfig returns Go's defaults for TLS, or with oldCiphers also the suites with RSA key exchange.
func tlsConfig(roots *x509.CertPool, oldCiphers bool) *tls.Config {
	config := &tls.Config{RootCAs: roots}
	if !oldCiphers {
		return config
	}
	for _, suite := range tls.CipherSuites() {
		config.CipherSuites = append(config.CipherSuites, suite.ID)
	}
	config.CipherSuites = append(config.CipherSuites, tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA)
	return config
}

// Error is an HTTP response whose status is not a success.
type Error struct {
	Status int
	method string
	text   string
}

func (e *Error) Error() string { return e.text }

// Unwrap returns a [server.Refusal] for the responses by which a system rejects the request itself. A missing
// permission counts as a refusal only for creating a record, because a host must repeat a release until it succeeds.
func (e *Error) Unwrap() error {
	if e.Status == http.StatusBadRequest || e.Status == http.StatusConflict || e.Status == http.StatusForbidden && e.method == http.MethodPost {
		return server.Refusal(e.text)
	}
	return nil
}

// Status returns the HTTP status in err, or 0.
func Status(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

// Do sends in as JSON and decodes the response into out. Either may be nil.
func (c *Client) Do(ctx context.Context, method, path string, query url.Values, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	r, err := http.NewRequestWithContext(ctx, method, c.config.URL+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.URL.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20") // Infoblox's WAPI reads a plus sign as an operator
	r.Header.Set("Accept", "application/json")
	if in != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.send(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // a Close error is harmless, because the body was only read
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	switch {
	case err != nil:
		return fmt.Errorf("read the answer of %s: %w", c.config.Name, err)
	case len(body) > maxResponse:
		return fmt.Errorf("the answer of %s is longer than %d MiB", c.config.Name, maxResponse>>20)
	case resp.StatusCode/100 != 2:
		return &Error{resp.StatusCode, method, fmt.Sprintf("%s answers %d: %s", c.config.Name, resp.StatusCode, c.errorMessage(resp.StatusCode, body))}
	case out != nil && json.Unmarshal(body, out) != nil:
		return fmt.Errorf("the answer of %s to %s %s is not the expected JSON; check the URL", c.config.Name, method, path)
	}
	return nil
}

// errorMessage returns the message in an error response's body, as one short line. For a body that is not JSON, it
// returns the status text.
func (c *Client) errorMessage(status int, body []byte) string {
	var known struct{ Text, Detail string }
	text := http.StatusText(status)
	if json.Unmarshal(body, &known) == nil && known.Text+known.Detail != "" {
		text = known.Text + known.Detail
	} else if json.Valid(body) {
		text = string(body)
	}
	for _, s := range c.credentials.Load().Secrets {
		text = strings.ReplaceAll(text, s, "***")
	}
	if session := c.session.Load(); session != nil {
		text = strings.ReplaceAll(text, strings.Trim(*session, `"`), "***")
	}
	return Line(text, maxMessage)
}

// Line returns at most limit printable characters of s, with single spaces, and none at either end.
func Line(s string, limit int) string {
	r := []rune(strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " "))
	return strings.TrimSpace(string(r[:min(len(r), limit)]))
}
