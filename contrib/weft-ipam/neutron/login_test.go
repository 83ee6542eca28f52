package neutron

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/input/inputtest"
)

// The test uses an emulator of Keystone whose first token has expired. make e2e-site logs in to a real Keystone.
func TestLoginAcceptsOpenrcAndCloudsYAML(t *testing.T) {
	var logins atomic.Int32
	var asked atomic.Value
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case strings.HasPrefix(r.URL.Path, "/moved/"):
			http.Redirect(w, r, "/v3/auth/tokens", http.StatusTemporaryRedirect)
		case r.URL.Path == "/v3/auth/tokens" && strings.Contains(string(body), `"sesame"`):
			asked.Store(string(body))
			w.Header().Set("X-Subject-Token", fmt.Sprint(logins.Add(1)))
			w.WriteHeader(http.StatusCreated)
			_, _ = fmt.Fprintf(w, `{"token": {"project": {"id": "p1"}, "catalog": [{"type": "network",
				"endpoints": [{"interface": "public", "url": "https://%s/"}]}]}}`, r.Host)
		case r.Header.Get("X-Auth-Token") != "2":
			http.Error(w, `{"error": {"message": "Who are you?"}}`, http.StatusUnauthorized)
		case r.URL.Path == "/":
			_, _ = io.WriteString(w, `{"versions": [{"id": "v2.0", "status": "CURRENT"}]}`)
		default:
			_, _ = io.WriteString(w, `{"networks": []}`)
		}
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0) //nolint:forbidigo // net/http wants this type
	s.StartTLS()
	defer s.Close()
	write := func(text string) string {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	ca, marked := write(cert), " OS_CACERT="+write(string(inputtest.Files(cert)["UTF-16LE"]))
	openrc := " OS_AUTH_URL=" + s.URL + "/v3 OS_USERNAME=weft OS_PASSWORD=sesame OS_PROJECT_NAME=lab OS_CACERT=" + ca + " "
	cloud := `{auth: {auth_url: "` + s.URL + `/v3", application_credential_id: c1, application_credential_secret: sesame}, cacert: ` + ca
	file := " OS_CLIENT_CONFIG_FILE=" + write(
		"clouds: {lab: "+cloud+"}, bare: "+strings.TrimSuffix(cloud, ", cacert: "+ca)+"}, lax: "+cloud+", verify: false}}")
	for _, c := range []struct{ url, env, asked, fails string }{
		{env: openrc + "OS_USER_DOMAIN_NAME=people OS_PROJECT_DOMAIN_ID=d1",
			asked: `{"domain":{"name":"people"},"name":"weft","password":"sesame"}}},"scope":{"project":{"domain":{"id":"d1"},"name":"lab"}}`},
		{env: openrc + "OS_APPLICATION_CREDENTIAL_ID=c2 OS_APPLICATION_CREDENTIAL_SECRET=sesame", asked: `{"id":"c2","secret":"sesame"}`},
		{env: "OS_CLOUD=lab" + file, asked: `{"id":"c1","secret":"sesame"}`},
		{env: "OS_CLOUD=bare" + file + marked, asked: `"id":"c1"`},
		{env: openrc + marked, asked: `"name":"weft"`},
		{env: "OS_CLOUD=lab" + file + " OS_CACERT=" + write("none"), fails: "has no certificate"},
		{env: "OS_CLOUD=lab" + file + " OS_CACERT=" + write(cert+strings.Repeat("\n", input.MaxFileSize)), fails: "larger than 4 MiB"},
		{env: "OS_CLOUD=lab OS_CLIENT_CONFIG_FILE=" + write("c\x00l\x00"), fails: "UTF-16 without a byte order mark"},
		{env: "OS_CLOUD=lax" + file, fails: "replace verify: false"},
		{env: openrc + "OS_PASSWORD=sesame2", fails: "status 401: Who are you?"},
		{env: openrc + "OS_CACERT=", fails: "certificate"},
		{env: openrc + "OS_AUTH_URL=" + s.URL + "/moved/v3", fails: "status 307"},
		{env: openrc + "OS_REGION_NAME=moon", fails: "check OS_REGION_NAME"},
		{fails: "source an openrc file"},
		{url: s.URL, fails: "set OS_PROJECT_ID"},
		{url: strings.Replace(s.URL, "//", "//weft:sesame@", 1), fails: "without a password"},
	} {
		logins.Store(0)
		env := environment(strings.Fields(c.env)...)
		t.Setenv("OS_CACERT", env("OS_CACERT")) // Gophercloud reads it from the process.
		got, err := Open(t.Context(), Config{URL: c.url}, env)
		if c.fails != "" {
			if err == nil || !strings.Contains(err.Error(), c.fails) || strings.Contains(err.Error(), "sesame") {
				t.Errorf("%s: error %v, want %q and no password", c.env, err, c.fails)
			}
		} else if err != nil || got.project != "p1" || !strings.Contains(asked.Load().(string), c.asked) {
			t.Errorf("%s: error %v after %s, want a login with %s", c.env, err, asked.Load(), c.asked)
		}
	}
}
