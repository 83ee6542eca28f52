//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const migrateDowntime = "a project of ten services is down in weft migrate, against docker compose restart"

// BenchmarkMigrateDowntime measures from the first container's end to the last one's start. The project has a database,
// and nine services with a port that depend on it.
func BenchmarkMigrateDowntime(b *testing.B) {
	const rounds = 5
	e := harness.NewEngine(b, nil)
	e.InstallPlugin(b)
	p := composeProjectOn(b, e, "shop")
	services, text := []string{"db"}, "services:\n  db: {IMAGE}\n"
	for i := range 9 {
		services = append(services, fmt.Sprint("app", i))
		text += fmt.Sprintf("  app%d: {IMAGE, ports: ['808%[1]d:80'], depends_on: [db]}\n", i)
	}
	p.writeServices(b, "compose.yaml", text)
	p.compose(b, "up", "-d")
	downtime := func() time.Duration {
		var ends, starts []time.Time
		for _, service := range services {
			ends = append(ends, p.serviceTime(b, service, "FinishedAt"))
			starts = append(starts, p.serviceTime(b, service, "StartedAt"))
		}
		return slices.MaxFunc(starts, time.Time.Compare).Sub(slices.MinFunc(ends, time.Time.Compare))
	}
	var restarts, moves []time.Duration
	for b.Loop() {
		for range rounds {
			p.compose(b, "restart")
			restarts = append(restarts, downtime())
			p.migrate(b, "--in-place --yes", "<nil>")
			moves = append(moves, downtime())
			p.migrate(b, "--undo --yes", "<nil>")
		}
	}
	slices.Sort(restarts)
	slices.Sort(moves)
	restart, move := restarts[len(restarts)/2], moves[len(moves)/2]
	harness.Note("ten services are down for %v in weft migrate, and for %v in docker compose restart", move, restart)
	harness.Figure(migrateDowntime, move.Seconds()/restart.Seconds())
	p.compose(b, "down")
}
