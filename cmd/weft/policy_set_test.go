package main

import (
	"strings"
	"testing"
)

func TestPolicySetReadsStandardInput(t *testing.T) {
	var out strings.Builder
	p := testProgram(t, nil)
	p.in, p.out = strings.NewReader("policy=closed\n"), &out
	socket := serveFixedResponse(t, `[{"id":"n1"}]`)
	err := p.setPolicy(t.Context(), func() (string, error) { return socket, nil }, "n1", "-")
	if err != nil || !strings.Contains(out.String(), "network n1: policy updated") {
		t.Errorf("%q, %v", out.String(), err)
	}
}
