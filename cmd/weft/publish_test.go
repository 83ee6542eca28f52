package main

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestPublishOnSwarm(t *testing.T) {
	for scope, want := range map[string]bool{"swarm": true, "local": false} {
		e := &engine.Engine{Networks: []engine.Network{{ID: "n", Name: "blue", Driver: "weft", Scope: scope}}}
		got := swarmLimit(e, engine.Container{Endpoints: []engine.Endpoint{{Network: "n"}}})
		if strings.Contains(got, "blue forgets") != want {
			t.Errorf("%s: %q", scope, got)
		}
	}
}
