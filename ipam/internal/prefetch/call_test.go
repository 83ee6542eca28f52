package prefetch

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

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
