package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/input"
)

// authenticator returns the check for the tokens that the flags name. A Unix socket has none, and admits all clients.
func (l *listener) authenticator(log logrus.FieldLogger) (server.Authenticator, error) {
	shared, err := l.sharedToken()
	if err != nil {
		return nil, err
	}
	if l.hostTokens == "" {
		return server.SharedToken(shared), nil
	}
	if _, err := readHostTokens(l.hostTokens, shared); err != nil {
		return nil, err
	}
	tokens := &siteTokens{path: l.hostTokens, shared: shared, log: log}
	return tokens.authenticate, nil
}

// sharedToken returns the token of --token-file, or "" without that flag.
func (l *listener) sharedToken() (string, error) {
	if l.tokenFile == "" {
		return "", nil
	}
	text, err := input.ReadFile(l.tokenFile)
	if err != nil {
		return "", fmt.Errorf("--token-file: %w", err)
	}
	token := strings.TrimSpace(string(text))
	if len(token) < minToken || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("--token-file %s: want one word of at least %d characters; make one with openssl rand -hex 32", l.tokenFile, minToken)
	}
	return token, nil
}

// siteTokens admits the tokens of the --host-tokens file, and the shared token if there is one.
type siteTokens struct {
	path, shared string
	log          logrus.FieldLogger

	mu     sync.Mutex
	logged string // the file's current error, which is logged once
}

// authenticate reads the file for each call, so that adding or revoking a token needs no restart. A file with an error
// admits nobody: the edit that broke it may have revoked a token.
func (s *siteTokens) authenticate(token string) (server.Caller, error) {
	if s.shared != "" {
		if caller, err := server.SharedToken(s.shared)(token); err == nil {
			return caller, nil
		}
	}
	hosts, err := readHostTokens(s.path, s.shared)
	s.logOnce(err)
	if err != nil {
		return server.Caller{}, errors.New("the server cannot read its --host-tokens file; see its log")
	}
	caller, known := hosts[sha256.Sum256([]byte(token))]
	if !known {
		return server.Caller{}, server.ErrUnknownToken
	}
	return caller, nil
}

func (s *siteTokens) logOnce(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.logged = ""
	} else if err.Error() != s.logged {
		s.logged = err.Error()
		s.log.Error(err)
	}
}
