package migrate

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestStartKeepsTheOrderOfCompose(t *testing.T) {
	const (
		running  = "Running: true"
		finished = "Status: exited"
		inherits = `{"app":{"depends_on":{"db":{"condition":"service_healthy"}}}}`
	)
	for name, c := range map[string]struct {
		dependency     string // of app on job
		states         texts
		started, order string
	}{
		"finished job":             {whenCompleted, texts{"db": running, "job": finished}, "app db job", "{}"},
		"chain of jobs":            {whenCompleted, texts{"db": running, "job": finished, "first": finished}, "app db first job", "{}"},
		"failed job":               {whenCompleted, texts{"db": running, "job": "Status: exited, ExitCode: 1"}, "app db", inherits},
		"job that never ran":       {whenCompleted, texts{"db": running, "job": "Status: created"}, "app db", inherits},
		"removed job":              {whenCompleted, texts{"db": running}, "app db", inherits},
		"job on request":           {whenCompleted + ", required: false", texts{"db": running, "job": finished}, "app db", inherits},
		"stopped service":          {whenStarted, texts{"db": running, "job": finished}, "app db", inherits},
		"job of a stopped service": {whenCompleted, texts{"db": finished, "job": finished}, "app", "{}"},
		"unhealthy service": {
			whenStarted, texts{"db": running + ", Health: {Status: unhealthy}", "job": running}, "app db job",
			`{"job":{"depends_on":{"db":{"condition":"service_started"}}}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := Plan{files: projectFiles{base: []string{"compose.yaml"}}, config: mustConfig(t, `
services:
  app: {depends_on: {job: {condition: `+c.dependency+`}}}
  job: {profiles: [init], depends_on: {db: {condition: service_healthy}, first: {condition: service_completed_successfully}}}
`)}
			c.states["app"] = running
			for service, state := range c.states {
				k := mustContainer(t, "State: {"+state+"}")
				k.Service = service
				p.containers = append(p.containers, k)
			}
			if got := p.start(compose{})[0].Line; !strings.HasSuffix(got, "--no-build "+c.started) {
				t.Errorf("got %s, want it to start %s", got, c.started)
			}
			order, err := json.Marshal(p.orderOverride(replicas(append(p.running(), p.initJobs()...))))
			if err != nil || string(order) != c.order {
				t.Errorf("got %s, %v; want %s", order, err, c.order)
			}
		})
	}
}
