package main

import (
	"strings"
	"testing"
)

func TestPolicyFromInput(t *testing.T) {
	var out strings.Builder
	p := program{in: strings.NewReader("policy=closed\n"), out: &out, env: func(string) string { return "unix://" + t.TempDir() + "/none" }}
	socket := answering(t, `[{"id":"n1"}]`)
	err := p.setPolicy(t.Context(), func() (string, error) { return socket, nil }, "n1", "-")
	if err != nil || !strings.Contains(out.String(), "has the policy of standard input") {
		t.Errorf("%q, %v", out.String(), err)
	}
}
