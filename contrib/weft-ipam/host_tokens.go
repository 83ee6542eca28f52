package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/input"
)

var (
	hostNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$`)
	hostIDPattern   = regexp.MustCompile(`^[0-9a-f]{32}$`)
	// tokenPattern is the syntax of a bearer token (RFC 6750). It has no quotes, separators or comment signs.
	tokenPattern = regexp.MustCompile(`^[A-Za-z0-9._~+/-]+=*$`)
)

// hostTokens has the hosts by the hash of their token, so that the time of a lookup says nothing about a token.
type hostTokens map[[sha256.Size]byte]server.Caller

// readHostTokens reads a file with lines of the form NAME TOKEN ID.... No host may have the shared token. Errors quote
// nothing of the file, because any misplaced word may be a token.
func readHostTokens(path, shared string) (hostTokens, error) {
	text, err := input.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--host-tokens: %w", err)
	}
	hosts := hostTokens{}
	nameByID := map[string]string{}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		words := strings.FieldsFunc(line, func(r rune) bool { return unicode.IsSpace(r) || r == ',' || r == ';' })
		if len(words) == 0 {
			continue
		}
		if err := hosts.add(words, shared, nameByID); err != nil {
			return nil, fmt.Errorf("--host-tokens %s: line %d: %w", path, i+1, err)
		}
	}
	return hosts, nil
}

// add checks the words of a line, and adds its host. nameByID collects the host IDs of all lines.
func (hosts hostTokens) add(words []string, shared string, nameByID map[string]string) error {
	if len(words) < 2 || !hostNamePattern.MatchString(words[0]) {
		return errors.New("want a host's name, its token and its ID, without quotes; begin a comment with #")
	}
	host, token := server.Caller{Name: words[0]}, words[1]
	if len(token) < minToken || !tokenPattern.MatchString(token) {
		return fmt.Errorf("word 2 is no token: want at least %d letters or digits, as from openssl rand -hex 32; begin a comment with #", minToken)
	}
	hash := sha256.Sum256([]byte(token))
	if _, used := hosts[hash]; used || token == shared {
		return errors.New("the token is also in an earlier line or in --token-file; make another with openssl rand -hex 32")
	}
	for i, id := range words[2:] {
		id = strings.ToLower(id)
		if !hostIDPattern.MatchString(id) {
			return fmt.Errorf("word %d is no host ID: want the 32 hexadecimal digits of hostID in weft status --json", i+3)
		}
		if name, listed := nameByID[id]; listed && name != host.Name {
			return fmt.Errorf("word %d is the ID of another host in an earlier line; remove one", i+3)
		}
		nameByID[id] = host.Name
		host.IDs = append(host.IDs, id)
	}
	hosts[hash] = host
	return nil
}
