package rest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A system may lock an account after a few failed logins in a row. So a pause follows each, which grows by pauseFactor.
const (
	firstPause   = time.Minute
	longestPause = 30 * time.Minute
	pauseFactor  = 4
)

// Credentials are what a login sends.
type Credentials struct {
	Authorization string   // the value of the Authorization header
	Secrets       []string // strings that are masked in errors
}

// logins limits the attempts to log in.
type logins struct {
	turn  chan struct{} // a lock that is held during a login; it guards the other fields
	pause time.Duration // zero, unless the last login was rejected
	next  time.Time     // when the pause ends
}

// send makes a request in the current session. If there is none, or it has expired, the request carries the
// credentials, and so logs in. Only one request does that at a time, and the others use its session.
func (c *Client) send(r *http.Request) (*http.Response, error) {
	if c.config.SessionCookie == "" {
		return c.sendWith(r, "Authorization", c.config.Authorization)
	}
	for {
		if session := c.session.Load(); session != nil {
			resp, err := c.sendWith(r, "Cookie", c.config.SessionCookie+"="+*session)
			if err != nil || resp.StatusCode != http.StatusUnauthorized {
				return resp, err
			}
			_ = resp.Body.Close() // the status says it all
			c.session.CompareAndSwap(session, nil)
		}
		select {
		case c.logins.turn <- struct{}{}:
		case <-r.Context().Done():
			return nil, fmt.Errorf("wait for the login to %s: %w", c.config.Name, r.Context().Err())
		}
		if c.session.Load() == nil {
			break
		}
		<-c.logins.turn // another request has logged in meanwhile
	}
	defer func() { <-c.logins.turn }()
	return c.logInLocked(r)
}

// logInLocked sends a request with the credentials, unless the same ones were rejected a short while ago.
func (c *Client) logInLocked(r *http.Request) (*http.Response, error) {
	if c.logins.pause > 0 && c.reloadCredentials() {
		c.logins.pause = 0
	}
	if wait := time.Until(c.logins.next); c.logins.pause > 0 && wait > 0 {
		text := fmt.Sprintf("%s has rejected the password, and might lock the account, so the next login is in %s; "+
			"correct the password in weft-ipam's file, or restart weft-ipam with the right one", c.config.Name, wait.Round(time.Second))
		return nil, &Error{http.StatusUnauthorized, r.Method, text}
	}
	resp, err := c.sendWith(r, "Authorization", c.credentials.Load().Authorization)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusUnauthorized {
		c.logins.pause = 0
		return resp, nil
	}
	c.logins.pause = min(max(pauseFactor*c.logins.pause, firstPause), longestPause)
	c.logins.next = time.Now().Add(c.logins.pause)
	return resp, nil
}

// reloadCredentials reads the credentials again, and reports whether they have changed.
func (c *Client) reloadCredentials() bool {
	if c.config.Reload == nil {
		return false
	}
	current, err := c.config.Reload()
	previous := c.credentials.Load()
	if err != nil || current.Authorization == previous.Authorization { // an error may mean that a file is half written
		return false
	}
	current.Secrets = slices.Concat(current.Secrets, previous.Secrets)
	c.credentials.Store(&current)
	return true
}

// sendWith sends a copy of a request with a further header, and keeps the response's session cookie.
func (c *Client) sendWith(r *http.Request, header, value string) (resp *http.Response, err error) {
	r = r.Clone(r.Context())
	r.Header.Set(header, value)
	if r.Body, err = r.GetBody(); err != nil {
		return nil, err
	}
	resp, err = c.http.Do(r)
	if err != nil {
		return nil, c.connectionError(err)
	}
	if c.config.SessionCookie != "" && resp.StatusCode != http.StatusUnauthorized {
		c.keepSession(resp.Header)
	}
	return resp, nil
}

// keepSession stores the session cookie byte for byte. Infoblox's has commas and the user's name, which package http
// might quote or reject.
func (c *Client) keepSession(h http.Header) {
	for _, line := range h.Values("Set-Cookie") {
		pair, _, _ := strings.Cut(line, ";")
		name, value, _ := strings.Cut(pair, "=")
		if name == c.config.SessionCookie && strings.Trim(value, `"`) != "" {
			c.session.Store(&value)
		}
	}
}
