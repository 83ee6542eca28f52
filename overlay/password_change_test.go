package overlay

import (
	"strings"
	"testing"
)

func TestKeyOfTokenIsRevoked(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"token", "key", "prune"} {
		t.Run(by, func(t *testing.T) {
			b := newFakeHost(t)
			token, err := b.c.Token(t.Context(), 7947)
			if err != nil {
				t.Fatal(err)
			}
			step := func(step, password string, want SecretResult) {
				t.Helper()
				got, err := b.c.ChangeSecret(t.Context(), step, password)
				if err != nil || got != want {
					t.Errorf("%s %s: %+v, %v; want %+v", step, password, got, err, want)
				}
				if spare := b.c.Status().SpareKeys; spare != want.SpareKeys {
					t.Errorf("%s %s: the status has %d spare keys", step, password, spare)
				}
			}
			step(SecretAdd, "new", SecretResult{SpareKeys: 1})
			step(SecretUse, "new", SecretResult{SpareKeys: 1})
			step(SecretRemove, "old", SecretResult{Unmatched: true, SpareKeys: 1})
			switch by {
			case "token":
				step(SecretRemove, "JOIN="+token, SecretResult{})
			case "key":
				key, _, _ := strings.Cut(token, "@")
				step(SecretRemove, key, SecretResult{})
			case "prune":
				if removed, err := b.c.PruneSecrets(t.Context()); err != nil || removed != 1 {
					t.Errorf("removed %d keys: %v", removed, err)
				}
			}
			b.start(JoinConfig{})
			if j := b.c.join; len(j.Keys) != 1 || !j.has(keyOf("new")) {
				t.Errorf("after a restart: %s", j)
			}
		})
	}
}
