package prefetch

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/input/inputtest"
)

func TestTokenAndCAFilesAreReadInAnyEditorsEncoding(t *testing.T) {
	const token = "0123456789abcdef"
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	certificates := inputtest.Files(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	h := &Client{Dir: t.TempDir()}
	dir := filepath.Join(h.Dir, "servers")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for form, saved := range inputtest.Files(token + "\n") {
		for name, data := range map[string][]byte{"127.0.0.1.token": saved, "127.0.0.1.crt": certificates[form]} {
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, _, got, err := h.transport(server.URL)
		if err != nil || got != token {
			t.Errorf("%s: token %q, %v", form, got, err)
		}
	}
}

func TestUnreadableTokenOrCAFileIsRefusedWithItsCause(t *testing.T) {
	for _, name := range []string{"ipam.test.token", "ipam.test.crt"} {
		for cause, content := range map[string]string{
			"UTF-16 without a byte order mark; save it as plain text in UTF-8": "a\x00b\x00",
			"larger than 4 MiB": strings.Repeat("a", input.MaxFileSize+1),
		} {
			h := &Client{Dir: t.TempDir()}
			dir := filepath.Join(h.Dir, "servers")
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			files := map[string]string{"ipam.test.token": "0123456789abcdef"}
			files[name] = content
			for file, text := range files {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, _, _, err := h.transport("https://ipam.test")
			got := fmt.Sprint(err)
			if !strings.Contains(got, "servers/"+name) || !strings.Contains(got, cause) || strings.Contains(got, h.Dir) {
				t.Errorf("%s: got %s, want %q and no path inside the plugin", name, got, cause)
			}
		}
	}
}
