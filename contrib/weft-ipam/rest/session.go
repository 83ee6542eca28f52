package rest

import (
	"net/http"
	"strings"
)

// send makes a request in the current session. If there is none, or it has expired, the request carries the
// credentials, and so logs in.
func (c *Client) send(r *http.Request) (*http.Response, error) {
	if session := c.session.Load(); session != nil {
		resp, err := c.sendWith(r, "Cookie", c.config.SessionCookie+"="+*session)
		if err != nil || resp.StatusCode != http.StatusUnauthorized {
			return resp, err
		}
		_ = resp.Body.Close() // the status says it all
		c.session.CompareAndSwap(session, nil)
	}
	return c.sendWith(r, "Authorization", c.config.Authorization)
}

// sendWith sends a copy of a request with a further header, and keeps the response's session cookie.
func (c *Client) sendWith(r *http.Request, header, value string) (resp *http.Response, err error) {
	r = r.Clone(r.Context())
	r.Header.Set(header, value)
	if r.Body, err = r.GetBody(); err != nil {
		return nil, err
	}
	resp, err = c.http.Do(r)
	if err == nil && c.config.SessionCookie != "" && resp.StatusCode != http.StatusUnauthorized {
		c.keepSession(resp.Header)
	}
	return resp, err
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
