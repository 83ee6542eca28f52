package overlay

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/loops"
)

// joinKey is the key of the record of how this host joins the cluster.
const joinKey = "join"

// joinRecord is that record. Base is the fingerprint of the SECRET at the time: with
// another one, its keys are outdated or of another cluster.
type joinRecord struct {
	Base string
	Join string
}

// base returns the fingerprint of the configured keys.
func base(j JoinConfig) string {
	if len(j.Keys) == 0 {
		return ""
	}
	sum := sha256.Sum256(j.Keys[0])
	return hex.EncodeToString(sum[:8])
}

// loadJoin adds the recorded keys and peers to the configured ones. Outside a swarm it ignores the recorded peers:
// they came from earlier settings, and a host that was removed from those would never be forgotten.
func (c *Cluster) loadJoin(ctx context.Context) error {
	text, err := c.kept(ctx, joinKey)
	if err != nil || text == "" {
		return err
	}
	var r joinRecord
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return fmt.Errorf("record %s: %w", joinKey, err)
	}
	j, err := ParseJoinConfig(r.Join)
	if err != nil {
		return fmt.Errorf("record %s: %w", joinKey, err)
	}
	if r.Base == base(c.c.Join) {
		c.join.Keys = j.Keys
	}
	if c.c.Swarm {
		c.join.Peers = c.join.with(j).Peers
	}
	return nil
}

// rejoin changes how this host joins the cluster, now and after a restart.
func (c *Cluster) rejoin(ctx context.Context, change func(JoinConfig) (JoinConfig, error)) error {
	c.joining.Lock()
	defer c.joining.Unlock()
	c.mu.Lock()
	now := c.join
	c.mu.Unlock()
	next, err := change(now)
	if err != nil {
		return err
	}
	value, err := json.Marshal(joinRecord{Base: base(c.c.Join), Join: next.String()})
	if err != nil {
		return fmt.Errorf("encode %s: %w", joinKey, err)
	}
	if err := c.keep(ctx, joinKey, string(value)); err != nil {
		return err
	}
	c.mu.Lock()
	c.join = next
	c.mu.Unlock()
	loops.Wake(c.wake)
	loops.Wake(c.wanted)
	return nil
}

// The steps of a password change. Finish each on all hosts before the next.
const (
	SecretAdd    = "add"    // the new password is accepted beside the old one
	SecretUse    = "use"    // what is sent is encrypted with it
	SecretRemove = "remove" // the old password is no longer accepted
)

// Secret performs one step of a password change while everything runs. The result outlasts
// restarts, until SECRET changes.
func (c *Cluster) Secret(ctx context.Context, step, password string) error {
	if password == "" {
		return errors.New("the password is empty")
	}
	key := c.passwordKey(password)
	if j, err := ParseJoinConfig(strings.TrimPrefix(password, "JOIN=")); err == nil && len(j.Keys) == 1 {
		key = j.Keys[0] // a token
	}
	return c.rejoin(ctx, func(j JoinConfig) (JoinConfig, error) {
		i := slices.IndexFunc(j.Keys, func(k []byte) bool { return slices.Equal(k, key) })
		keys := slices.Clone(j.Keys)
		switch {
		case len(keys) == 0:
			return j, errors.New("change the password: this host started without one; set SECRET on all hosts")
		case step == SecretAdd && i < 0 && len(keys) == maxKeys:
			return j, fmt.Errorf("add password: %d are accepted already; remove one first", maxKeys)
		case step == SecretAdd && i < 0:
			keys = append(keys, key)
		case step == SecretAdd: // it is there
		case step == SecretRemove && i < 0: // it is gone
		case i < 0:
			return j, errors.New("use password: not added on this host; run `weft secret add` first")
		case step == SecretUse:
			keys = append([][]byte{key}, slices.Delete(keys, i, i+1)...)
		case step == SecretRemove && i == 0:
			return j, errors.New("remove password: in use on this host; run `weft secret use` with the other one first")
		case step == SecretRemove:
			keys = slices.Delete(keys, i, i+1)
		default:
			return j, fmt.Errorf("%q is not %s, %s or %s", step, SecretAdd, SecretUse, SecretRemove)
		}
		return JoinConfig{Keys: keys, Peers: j.Peers}, nil
	})
}
