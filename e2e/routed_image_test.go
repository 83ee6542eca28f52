//go:build e2e

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// birdImage provides the image of the routed example, whose copy is in dir. In `make nightly`, Compose builds the
// example's Dockerfile, on a base that stands in for the official image, because no registry is in reach. Other runs
// import this machine's BIRD, which is the same package.
func (e *engine) birdImage(t *testing.T, dir string) {
	t.Helper()
	if !nightly(t.Name() + ": building examples/routed/Dockerfile") {
		const pack = `tar -chf "$0" /usr/sbin/bird $(ldd /usr/sbin/bird | grep -o '/[^ ]*') --no-recursion /run`
		file := filepath.Join(e.dir, "bird.tar")
		if _, err := output(exec.Command("sh", "-c", pack, file)); err != nil {
			t.Fatal(err)
		}
		e.must(t, "import", file, "weft-bird")
		return
	}
	base, err := output(exec.Command("../hack/base-image.sh"))
	if err != nil {
		t.Fatal(err)
	}
	e.must(t, "import", strings.TrimSpace(base), "debian:bookworm-slim")
	if err := e.compose(filepath.Join(dir, "compose.yaml"), "example", "build"); err != nil {
		t.Fatal(err)
	}
}
