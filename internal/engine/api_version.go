package engine

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
)

// newestAPI is the minor number of the newest API version that weft knows: 1.52, of Docker 29.0.
const newestAPI = 52

// versionedTransport puts an API version before the path of each request. Without one, an engine answers in its newest
// format, which weft may not know. The version is the engine's or weft's newest, whichever is older.
type versionedTransport struct {
	*http.Transport
	newest int                    // the minor number of the newest version to use
	prefix atomic.Pointer[string] // such as "/v1.41"; nil until it is negotiated
}

// RoundTrip implements [http.RoundTripper].
func (t *versionedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if strings.HasPrefix(req.URL.Path, "/v1.") { // the caller needs a certain version
		return t.Transport.RoundTrip(req)
	}
	if t.prefix.Load() == nil {
		prefix, err := t.negotiate(req)
		if err != nil {
			return nil, err
		}
		t.prefix.Store(&prefix)
	}
	prefix := *t.prefix.Load()
	req = req.Clone(req.Context())
	req.URL.RawPath = prefix + req.URL.EscapedPath()
	req.URL.Path = prefix + req.URL.Path
	return t.Transport.RoundTrip(req)
}

// negotiate returns the prefix for all requests. An engine that is too old or too new for weft's newest version gets
// its own. If a proxy in front of the socket hides the engine's version, requests name none.
func (t *versionedTransport) negotiate(first *http.Request) (prefix string, err error) {
	_, minor, err := t.ping(first, "")
	if err != nil || minor == 0 {
		return "", err
	}
	if minor <= t.newest {
		return versionPrefix(minor), nil
	}
	accepted, _, err := t.ping(first, versionPrefix(t.newest))
	if accepted {
		minor = t.newest
	}
	return versionPrefix(minor), err
}

// ping returns whether the engine accepts a version prefix, and the minor number of its own version, or 0.
func (t *versionedTransport) ping(first *http.Request, prefix string) (accepted bool, minor int, err error) {
	req, err := http.NewRequestWithContext(first.Context(), http.MethodHead, "http://docker"+prefix+"/_ping", nil)
	if err != nil {
		return false, 0, err
	}
	resp, err := t.Transport.RoundTrip(req)
	if err != nil {
		return false, 0, err
	}
	minor, _ = strconv.Atoi(strings.TrimPrefix(resp.Header.Get("Api-Version"), "1.")) // 0 after an error
	return resp.StatusCode == http.StatusOK, minor, resp.Body.Close()
}

func versionPrefix(minor int) string { return fmt.Sprintf("/v1.%d", minor) }
