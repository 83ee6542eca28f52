package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/spf13/pflag"
	"golang.org/x/net/netutil"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/input"
)

const (
	maxConnections = 512
	minToken       = 16 // the minimum token length in characters
)

// listener holds the address on which hosts reach the server, and the files for TLS and authentication.
type listener struct{ address, cert, key, tokenFile, hostTokens string }

func (l *listener) flags(f *pflag.FlagSet) {
	f.StringVar(&l.address, "listen", ":8443", "[address]:port for HTTPS, or unix:PATH")
	f.StringVar(&l.cert, "cert", "", "file with the server's certificate")
	f.StringVar(&l.key, "key", "", "file with its key")
	f.StringVar(&l.tokenFile, "token-file", "", "file with the token that hosts share")
	f.StringVar(&l.hostTokens, "host-tokens", "", "file with a line for each host: NAME TOKEN ID")
}

func (l *listener) check() error {
	path, unix := strings.CutPrefix(l.address, "unix:")
	switch _, _, err := net.SplitHostPort(l.address); {
	case unix && path == "", !unix && err != nil:
		return fmt.Errorf("--listen %s: write it as :8443, 192.0.2.5:8443 or unix:PATH", l.address)
	case unix && l.cert+l.key+l.tokenFile != "":
		return fmt.Errorf("--listen %s: a socket has neither TLS nor a token; leave out --cert, --key and --token-file", l.address)
	case unix && l.hostTokens != "":
		return fmt.Errorf("--listen %s: hosts send no token to a socket; leave out --host-tokens", l.address)
	case !unix && (l.cert == "" || l.key == "" || l.tokenFile+l.hostTokens == ""):
		return fmt.Errorf("--listen %s: hosts use HTTPS and a token; give --cert, --key and --token-file or --host-tokens", l.address)
	}
	return nil
}

// serve serves requests until ctx ends, and lets running calls finish.
func (l *listener) serve(ctx context.Context, b server.Backend, out io.Writer) error {
	log := logrus.New()
	log.SetOutput(out)
	authenticate, err := l.authenticator(log)
	if err != nil {
		return err
	}
	ln, err := l.open(ctx)
	if err != nil {
		return err
	}
	s := &http.Server{
		Handler:     server.AuthenticatedHandler(b, authenticate, log),
		ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
	}
	failed := make(chan error, 1)
	go func() { failed <- s.Serve(ln) }()
	log.Infof("listening on %s", ln.Addr())
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	return s.Shutdown(ctx)
}

func (l *listener) open(ctx context.Context) (ln net.Listener, err error) {
	if path, ok := strings.CutPrefix(l.address, "unix:"); ok {
		if ln, err = listenUnix(ctx, path); err != nil {
			return nil, fmt.Errorf("--listen %s: %w", l.address, err)
		}
		return netutil.LimitListener(ln, maxConnections), nil
	}
	cert, err := l.keyPair()
	if err != nil {
		return nil, fmt.Errorf("--cert and --key: %w", err)
	}
	if ln, err = new(net.ListenConfig).Listen(ctx, "tcp", l.address); err != nil {
		return nil, fmt.Errorf("--listen %s: %w", l.address, err)
	}
	return tls.NewListener(netutil.LimitListener(ln, maxConnections), &tls.Config{Certificates: []tls.Certificate{cert}}), nil
}

// keyPair reads the TLS certificate and its private key.
func (l *listener) keyPair() (tls.Certificate, error) {
	cert, err1 := input.ReadFile(l.cert)
	key, err2 := input.ReadFile(l.key)
	if err := cmp.Or(err1, err2); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// listenUnix listens on a socket that only this user can use. It replaces a stale socket that a killed server has left.
func listenUnix(ctx context.Context, path string) (net.Listener, error) {
	// A socket's address has at most 107 bytes, and the state directory of a managed plugin alone takes 106.
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // a Close error is harmless, because the directory was only read
	short := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path))
	if info, err := os.Lstat(path); err == nil {
		if info.Mode().Type() != os.ModeSocket {
			return nil, errors.New("it exists, and is no socket; choose another name")
		}
		c, err := new(net.Dialer).DialContext(ctx, "unix", short)
		if err == nil {
			return nil, errors.Join(errors.New("another server listens there; stop it first"), c.Close())
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			_ = os.Remove(path) // if the removal fails, ListenUnix reports the error
		}
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: short})
	if err != nil {
		return nil, err
	}
	ln.SetUnlinkOnClose(false) // the socket's short path is valid only until this function returns
	s := socket{ln, path}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// socket is a listener that knows its real path.
type socket struct {
	net.Listener
	path string
}

func (s socket) Addr() net.Addr { return &net.UnixAddr{Net: "unix", Name: s.path} }

func (s socket) Close() error {
	_ = os.Remove(s.path) // if the removal fails, the next server replaces the socket
	return s.Listener.Close()
}
