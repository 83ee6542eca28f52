package main

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/input/inputtest"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/overlay"
)

// passwordsSent runs a step of `weft secret` with file as its input, against a fake plugin that rejects the passwords
// in refused. It returns the passwords that the plugin received, and the exit code.
func passwordsSent(t *testing.T, step, file string, refused ...string) (sent []string, code int) {
	t.Helper()
	sent, code, _ = runSecretStep(t, step, file, refused...)
	return sent, code
}

// runSecretStep is passwordsSent, and also returns the standard output.
func runSecretStep(t *testing.T, step, file string, refused ...string) (sent []string, code int, out string) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), daemon.AdminSocket)
	listener, err := plugin.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	answer := func(_ context.Context, body []byte) (any, error) {
		var request daemon.SecretRequest
		err := json.Unmarshal(body, &request)
		mu.Lock()
		defer mu.Unlock()
		sent = append(sent, request.Password)
		if slices.Contains(refused, request.Password) {
			err = errors.New("refused")
		}
		return struct{}{}, err
	}
	log, _ := test.NewNullLogger()
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- admin.Serve(ctx, listener, map[string]admin.Call{admin.PathSecret: answer}, log) }()
	p := testProgram(t, nil)
	p.in = strings.NewReader(file)
	code, out, _ = runProgram(t, p, "secret", step, "--socket", socket)
	stop()
	if err := <-served; err != nil {
		t.Error(err)
	}
	mu.Lock()
	defer mu.Unlock()
	return sent, code, out
}

func TestSecretReadsFilesAsEditorsSaveThem(t *testing.T) {
	const password = " the new öne "
	for form, file := range inputtest.Files(password + "\n") {
		for _, step := range []string{"add", "use"} {
			sent, code := passwordsSent(t, step, string(file))
			if code != 0 || !slices.Equal(sent, []string{password}) {
				t.Errorf("%s, %s: sent %q, exit code %d", form, step, sent, code)
			}
		}
	}
}

func TestSecretKeepsTheBytesOfExistingPasswords(t *testing.T) {
	const marked = "\ufeffone"
	for _, c := range []struct {
		step, file    string
		refused, want []string
		code          int
	}{
		{"add", "a\r\nb\r\n", nil, []string{"a\r\nb"}, 0},
		{"add", "ab\x00c", nil, []string{"ab\x00c"}, 0},
		{"add", "a\x00b\x00", nil, []string{"a\x00b\x00"}, 0},
		{"add", "\xff\xfe\x00\x00a\x00\x00\x00", nil, nil, 1},
		{"add", strings.Repeat("a", maxPasswordFileSize+1), nil, nil, 1},
		{"add", marked, []string{"one"}, []string{"one"}, 1},
		{"use", marked + "\r\n", []string{"one"}, []string{"one", marked}, 0},
		{"use", marked, []string{"one", marked}, []string{"one", marked}, 1},
		{"remove", "one\n", nil, []string{"one"}, 0},
		{"remove", marked + "\r\n", nil, []string{marked, "one"}, 0},
		{"remove", marked, []string{marked}, []string{marked}, 1},
	} {
		sent, code := passwordsSent(t, c.step, c.file, c.refused...)
		if code != c.code || !slices.Equal(sent, c.want) {
			t.Errorf("%s %q: sent %q with exit code %d, want %q with %d", c.step, c.file, sent, code, c.want, c.code)
		}
	}
}

func TestSecretRemoveMatchesEitherReadingOfFile(t *testing.T) {
	const marked = "\ufeffone"
	for accepted, unmatched := range map[string]bool{marked: false, "one": false, "two": true} {
		result, err := secretStep(overlay.SecretRemove, []byte(marked), func(password string) (overlay.SecretResult, error) {
			return overlay.SecretResult{Unmatched: password != accepted}, nil
		})
		if err != nil || result.Unmatched != unmatched {
			t.Errorf("the host accepts %q: %+v, %v", accepted, result, err)
		}
	}
}

func TestSecretStepsSayWhatTheyDid(t *testing.T) {
	for step, want := range map[string]string{"add": "`weft secret use`", "use": "`weft secret remove`", "remove": "refuses that password"} {
		_, code, out := runSecretStep(t, step, "the new one\n")
		if code != 0 || !strings.Contains(out, want) || strings.Count(out, "\n") != 1 {
			t.Errorf("%s: exit code %d, %q; want one line with %s", step, code, out, want)
		}
	}
}
