// Package compare compares containers before and after their networks change drivers: options, ports, routes, MTUs,
// interface names and the host's rules. It also probes names, ports and health checks. It knows nothing of Compose.
//
// Entry points: Scope.Predict and Scope.PassingProbes before a move, and Scope.Verify after it.
package compare

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// Scope has the networks and containers that a move concerns, and the facts of their host.
type Scope struct {
	Networks []string // the names of the networks that may be replaced
	Services []Service
	Filter   engine.Filter // lets at least the services' containers pass
	Undo     bool          // whether the networks move back to Docker's drivers, which no difference prevents
	Wait     time.Duration // how long names and ports may take to work again

	Docker    docker.Client
	Superuser bool // whether the namespaces of containers can be entered
	Rules     hostrules.Rules
	Engine    engine.Config // the settings of dockerd
	EngineErr error         // why some of them may be missing
	// Endpoints returns weft's endpoints, which have the ports that Docker does not know.
	Endpoints func(context.Context) ([]status.Endpoint, error)
}

// member is a container of one of the services.
type member struct {
	engine.Container
	service Service
}

// members returns those of the containers that are among the services.
func (sc Scope) members(containers []engine.Container) (list []member) {
	for _, c := range containers {
		if i := slices.IndexFunc(sc.Services, func(s Service) bool { return s.Name == c.Name }); i >= 0 {
			list = append(list, member{c, sc.Services[i]})
		}
	}
	return list
}

func (sc Scope) isMember(c engine.Container) bool { return len(sc.members([]engine.Container{c})) > 0 }

// replaced returns the names of the networks that have moved, or were created again with the same driver.
func (sc Scope) replaced(before, after Networks) []string {
	moved := sc.Moved(before, after)
	return slices.DeleteFunc(slices.Clone(sc.Networks), func(name string) bool {
		old, now := before[name], after[name]
		recreated := old.ID != "" && now.Driver != "" && old.ID != now.ID
		return !recreated && !slices.Contains(moved, name)
	})
}

// Moved returns the names of the networks whose driver differs.
func (sc Scope) Moved(before, after Networks) []string {
	return slices.DeleteFunc(slices.Clone(sc.Networks), func(name string) bool {
		old, now := before[name], after[name]
		return old.Driver == "" || now.Driver == "" || old.Driver == now.Driver
	})
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
