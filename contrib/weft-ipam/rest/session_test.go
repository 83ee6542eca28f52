package rest

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

// account is a system in memory, for the clock of synctest. Its session cookie is the password.
type account struct {
	delay time.Duration // how long each request takes

	mu       sync.Mutex
	password string
	logins   int
	failures []time.Time
}

func (a *account) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(a.delay)
	a.mu.Lock()
	defer a.mu.Unlock()
	w := httptest.NewRecorder()
	switch given := r.Header.Get("Authorization"); {
	case r.Header.Get("Cookie") == "session="+a.password:
	case given == a.password:
		a.logins++
		w.Header().Set("Set-Cookie", "session="+a.password)
	case given == "":
		w.WriteHeader(http.StatusUnauthorized)
	default:
		a.failures = append(a.failures, time.Now())
		http.Error(w, `{"text": "`+given+` is wrong"}`, http.StatusUnauthorized)
	}
	return w.Result(), nil
}

// client returns a function that makes one request to the account.
func (a *account) client(t *testing.T, config Config) func() error {
	t.Helper()
	config.Name, config.URL = "X", "http://127.0.0.1"
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	c.http.Transport = a
	return func() error { return c.Do(t.Context(), http.MethodGet, "", nil, nil, nil) }
}

func TestPauseGrowsWithEachRejectedLogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &account{}
		get := a.client(t, Config{Authorization: "old", SessionCookie: "session"})
		for range 2 { // a successful login ends the growth
			a.password, a.failures = "new", nil
			start := time.Now()
			for time.Since(start) < 90*time.Minute {
				if err := get(); Status(err) != http.StatusUnauthorized || errors.As(err, new(server.Refusal)) {
					t.Fatalf("got %#v, want the status 401 and no refusal", err)
				}
				time.Sleep(30 * time.Second)
			}
			var minutes []float64
			for _, at := range a.failures {
				minutes = append(minutes, at.Sub(start).Minutes())
			}
			if want := []float64{0, 1, 5, 21, 51, 81}; !slices.Equal(minutes, want) {
				t.Fatalf("logins failed at the minutes %v, want %v", minutes, want)
			}

			a.password = "old"
			if err := get(); err == nil || !strings.Contains(err.Error(), "the next login is in 21m0s") {
				t.Errorf("during the pause: %v", err)
			}
			time.Sleep(21 * time.Minute)
			if err := get(); err != nil {
				t.Fatalf("after the pause: %v", err)
			}
		}
	})
}

func TestConcurrentRequestsShareOneLogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &account{password: "old", delay: time.Second}
		get := a.client(t, Config{Authorization: "old", SessionCookie: "session"})
		tenAtOnce := func(wantStatus int) {
			var requests sync.WaitGroup
			for range 10 {
				requests.Go(func() {
					if err := get(); Status(err) != wantStatus {
						t.Errorf("got %v, want the status %d", err, wantStatus)
					}
				})
			}
			requests.Wait()
		}
		start := time.Now()
		tenAtOnce(0)
		if took := time.Since(start); a.logins != 1 || took != 2*a.delay {
			t.Errorf("%d logins in %s, want one, and then the other requests side by side", a.logins, took)
		}
		a.password = "new"
		tenAtOnce(http.StatusUnauthorized)
		if len(a.failures) != 1 {
			t.Errorf("%d failed logins, want one", len(a.failures))
		}
	})
}

func TestChangedPasswordEndsThePause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &account{password: "new"}
		var file string
		get := a.client(t, Config{Authorization: "old", Secrets: []string{"old"}, SessionCookie: "session", Reload: func() (Credentials, error) {
			if file == "" {
				return Credentials{}, errors.New("the file is empty")
			}
			return Credentials{file, []string{file}}, nil
		}})
		for _, step := range []struct{ file, want string }{
			{"old", "*** is wrong"}, {"old", "the next login"}, {"", "the next login"}, {"typo", "*** is wrong"}, {"typo", "the next login is in 1m0s"},
		} {
			file = step.file
			if err := get(); err == nil || !strings.Contains(err.Error(), step.want) {
				t.Errorf("with %q: got %v, want %q", file, err, step.want)
			}
		}
		file = "new"
		if err := get(); err != nil {
			t.Errorf("with the right password: %v", err)
		}
	})
}

// A system with tokens has no account to lock.
func TestRejectedTokenCausesNoPause(t *testing.T) {
	t.Parallel()
	a := &account{password: "other"}
	get := a.client(t, Config{Authorization: "token"})
	if err := get(); Status(err) != http.StatusUnauthorized {
		t.Fatalf("got %v, want the status 401", err)
	}
	a.password = "token"
	if err := get(); err != nil {
		t.Error(err)
	}
}
