package infoblox_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/contrib/weft-ipam/infoblox"
	lt "github.com/weftnet/weft/contrib/weft-ipam/ledger/ledgertest"
	"github.com/weftnet/weft/internal/ipamapi"
)

// expiring is a grid whose sessions end just before each update.
type expiring struct{ *emulator }

func (e expiring) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPut {
		clear(e.sessions)
	}
	e.emulator.ServeHTTP(w, r)
}

func TestEmulatedInfobloxGetsOneLoginPerSession(t *testing.T) {
	t.Parallel()
	e := expiring{emulate(t)}
	s := lt.Start(t, e)
	q := ipamapi.Request{Host: "a", Key: "k", NetworkName: "lab", Endpoint: "e"}
	q.Network = s.Must(lt.Network, q).Network
	q.Address = s.Must(lt.Take, q).Address
	q.Name = "web"
	s.Must(lt.Bind, q)
	s.Shows(`"name":"web"`)
	s.Must(lt.Give, q)
	s.Locked(func() {
		if e.logins != 2 {
			t.Errorf("%d logins, want one at the start and one after the session's end", e.logins)
		}
	})
}

func TestEmulatedInfobloxTLSFailuresNameTheirCause(t *testing.T) {
	open := func(config *tls.Config, offerOldCiphers bool) error {
		h := httptest.NewUnstartedServer(emulate(t))
		h.TLS = config
		h.StartTLS()
		defer h.Close()
		ca := filepath.Join(t.TempDir(), "ca.crt")
		if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.Certificate().Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := infoblox.Open(t.Context(), infoblox.Config{URL: h.URL, CAFile: ca, User: "weft", Password: password, OldCiphers: offerOldCiphers})
		return err
	}
	oldCiphers := &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256}}
	for want, config := range map[string]*tls.Config{
		"factory certificate": selfSigned(t, "www.infoblox.com"),
		"only a common name":  selfSigned(t, "grid.lab.example"),
		"only old ciphers":    oldCiphers,
		"enable TLS 1.2":      {MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11},
	} {
		if err := open(config, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if err := open(oldCiphers, true); err != nil {
		t.Errorf("with the advised flag: %v", err)
	}
}

func selfSigned(t *testing.T, commonName string) *tls.Config {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	c := &x509.Certificate{Subject: pkix.Name{CommonName: commonName}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}
