// Package generatedname recognizes the container names that Docker and Compose generate. Such a name ends with its
// container, and the engine does not tell a plugin whether a container is stopped or removed.
package generatedname

import (
	"strings"
	"sync"

	"github.com/docker/docker/pkg/namesgenerator"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// ofCompose matches the names of the containers that Compose runs once: those of `docker compose run`, for which
// Compose 1 writes underscores, of a pre_start hook, and of a job.
//
// Upstream: Compose 5.8.1: pkg/compose/pre_start.go, getHookContainerName; pkg/compose/jobs.go.
var ofCompose = lazyregexp.New(`[-_]run[-_][0-9a-f]{12}$|.-pre_start-[0-9]+$|^job-.+-[0-9]+-[0-9a-f]{12}$`)

// samples is so large that the chance to miss one of the generator's some 350 words is below 1e-15.
const samples = 10_000

// words returns the words of Docker's names. The form alone would match home_assistant too. The generator's lists are
// frozen but not exported, so they are collected from its output.
var words = sync.OnceValues(func() (adjectives, surnames map[string]bool) {
	adjectives, surnames = map[string]bool{}, map[string]bool{}
	for range samples {
		adjective, surname, _ := strings.Cut(namesgenerator.GetRandomName(0), "_")
		adjectives[adjective] = true
		surnames[surname] = true
	}
	return adjectives, surnames
})

// Match reports whether Docker or Compose has generated a container's name.
func Match(name string) bool {
	mayBeComposes := strings.Contains(name, "run") || strings.Contains(name, "pre_start") || strings.HasPrefix(name, "job-")
	if mayBeComposes && ofCompose().MatchString(name) { // the first test spares most names the slower one
		return true
	}
	adjective, surname, ok := strings.Cut(name, "_")
	if !ok {
		return false
	}
	adjectives, surnames := words()
	surname = strings.TrimRight(surname, "0123456789") // Docker appends a digit if a name is taken
	return adjectives[adjective] && surnames[surname]
}
