package rest

import (
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/input/inputtest"
)

func TestBadResponsesBecomeShortErrorsWithoutSecrets(t *testing.T) {
	t.Parallel()
	h := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/page", http.StatusTemporaryRedirect)
		case "/echo":
			http.Error(w, `{"detail": "bad\n`+r.Header.Get("Authorization")+`"}`, http.StatusForbidden)
		case "/field":
			http.Error(w, `{"address": ["Duplicate"]}`, http.StatusBadRequest)
		case "/long":
			_, _ = w.Write(make([]byte, maxResponse+1))
		default:
			_, _ = io.WriteString(w, "<html>Log in</html>")
		}
	}))
	defer h.Close()
	config := Config{Name: "X", URL: h.URL, Authorization: "Token sesame", Secrets: []string{"sesame"}}
	get := func(path string) error {
		c, err := New(config)
		if err != nil {
			t.Fatal(err)
		}
		return c.Do(t.Context(), http.MethodGet, path, nil, nil, new(struct{}))
	}
	if err := get("page"); err == nil || !strings.Contains(err.Error(), "with --ca") {
		t.Errorf("with an unknown authority: %v", err)
	}
	config.CAFile = filepath.Join(t.TempDir(), "ca.crt")
	for form, data := range inputtest.Files(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.Certificate().Raw}))) {
		if err := os.WriteFile(config.CAFile, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := New(config); err != nil {
			t.Errorf("%s: %v", form, err)
		}
	}
	for path, want := range map[string]string{
		"moved": "X answers 307: Temporary Redirect",
		"echo":  "X answers 403: bad Token ***",
		"field": `X answers 400: {"address": ["Duplicate"]}`,
		"long":  "the answer of X is longer than 8 MiB",
		"page":  "the answer of X to GET page is not the expected JSON; check the URL",
	} {
		if err := get(path); err == nil || err.Error() != want || errors.As(err, new(server.Refusal)) != (path == "field") {
			t.Errorf("%s: got %#v, want %q", path, err, want)
		}
	}
}

func TestNewRejectsMalformedAndInsecureURLs(t *testing.T) {
	t.Parallel()
	for _, url := range []string{"", "grid.example", "http://grid.example", "https://me:sesame@grid.example", "https://grid.example/?token=sesame"} {
		if _, err := New(Config{URL: url}); err == nil || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%q: %v", url, err)
		}
	}
}

func FuzzErrorMessage(f *testing.F) {
	f.Add([]byte(`{"text": "no\u001b sesame"}`))
	f.Add([]byte(`[{"prefix_length": "sesame"}]`))
	c := &Client{}
	c.credentials.Store(&Credentials{Secrets: []string{"sesame"}})
	f.Fuzz(func(t *testing.T, body []byte) {
		s := c.errorMessage(http.StatusBadRequest, body)
		if strings.Contains(s, "sesame") || strings.ContainsAny(s, "\r\n\x1b") || utf8.RuneCountInString(s) > maxMessage {
			t.Errorf("got %q", s)
		}
	})
}
