package plugin

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// refusal is an error about the request itself, with its HTTP status.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

// shownToUser lists the calls about networks and containers whose errors the engine shows to the user.
var shownToUser = []string{
	PathGwAllocCheck, PathCreateNetwork, PathCreateEndpoint, PathJoin, PathProgramExternal, PathRequestPool, PathRequestAddress,
}

// rewordedError is an error with the text from Config.Reword.
type rewordedError struct {
	text  string
	cause error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }

// rewording returns a handler that passes the errors of h through Config.Reword.
func (m *Mux) rewording(path string, h handler) handler {
	if m.reword == nil || !slices.Contains(shownToUser, path) {
		return h
	}
	return func(ctx context.Context, body []byte) ([]byte, error) {
		response, err := h(ctx, body)
		if err != nil {
			return nil, &rewordedError{text: m.reword(ctx, err.Error()), cause: err}
		}
		return response, nil
	}
}

// encodeError encodes an error as both Err and Error: the engine reads Err from a network driver and Error from an IPAM
// driver.
func encodeError(err error) []byte {
	text := oneLine(err.Error())
	b, merr := json.Marshal(struct{ Err, Error string }{text, text})
	if merr != nil { // Encoding two strings cannot fail.
		return []byte(`{"Err":"internal error","Error":"internal error"}`)
	}
	return b
}

// maxError is the maximum length of an error in bytes; the engine prints errors unchanged.
const maxError = 4096

// oneLine makes an error text safe to print: it may contain another host's name or a server's response.
func oneLine(s string) string {
	s = strings.ReplaceAll(strings.TrimSpace(s), "\n", "; ")
	s = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) && r != utf8.RuneError {
			return r
		}
		return '?'
	}, s)
	if len(s) > maxError {
		s = strings.ToValidUTF8(s[:maxError], "") + "…"
	}
	return s
}
