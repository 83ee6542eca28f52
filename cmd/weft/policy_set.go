package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/terminal"
)

// maxPolicyFileSize limits a policy file, in bytes, including comments.
const maxPolicyFileSize = 1 << 20

func (p program) setPolicy(ctx context.Context, find func() (string, error), word, file string) error {
	text, err := p.readPolicy(file)
	if err != nil {
		return err
	}
	list, err := p.policies(ctx, find, policyRequest{})
	if err != nil {
		return err
	}
	n, err := onlyNetwork(list, word, matrix.Network.Is)
	if err != nil {
		return err
	}
	was := n.Policy
	if list, err = p.policies(ctx, find, policyRequest{Network: n.ID, Policy: text}); err != nil {
		return err
	}
	if n, err = onlyNetwork(list, n.ID, matrix.Network.Is); err != nil {
		return err
	}
	if file == "-" {
		file = "standard input"
	}
	empty, _ := n.Empty() // the plugin has read the policy
	_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "network %s has the policy of %s\n%s%s", n.Title(), file, emptyGroupsNote(empty), egressPolicyNote(was, text, n.Policy))
	return err
}

// egressPolicyNote returns a note if the new policy changes egress_policy, or if the previous egress_policy still
// applies.
func egressPolicyNote(was, text, now string) string {
	before, _ := policy.Parse(was)
	written, _ := policy.Parse(text)
	after, _ := policy.Parse(now)
	switch {
	case before.Leaving() != after.Leaving():
		return fmt.Sprintf("# egress_policy is now %s, and was %s\n", after.Leaving(), before.Leaving())
	case written.Leaving() != after.Leaving():
		return fmt.Sprintf("# egress_policy is still %s; to open the network, write egress_policy=any\n", after.Leaving())
	}
	return ""
}

// readPolicy returns the policy in a file without its comments, or an error if it is invalid.
func (p program) readPolicy(file string) (string, error) {
	from := p.in
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", usageError{err}
		}
		defer func() { _ = f.Close() }()
		from = f
	}
	b, err := io.ReadAll(io.LimitReader(from, maxPolicyFileSize+1))
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	if len(b) > maxPolicyFileSize {
		return "", usageErrorf("%s: longer than %d bytes; is this the file?", file, maxPolicyFileSize)
	}
	rules, err := policy.Parse(string(b))
	if err != nil {
		return "", usageErrorf("%s: %v", file, err)
	}
	return rules.String(), nil
}
