package dependents

import (
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
)

func TestServerThatTheUserMayHaveStoppedStaysDown(t *testing.T) {
	// Without an engine, as without root, nothing tells who has stopped a container.
	r := Recovery{Docker: docker.NewClient(filepath.Join(t.TempDir(), "docker.sock"))}
	for exitCode, want := range map[string]bool{"0": false, "1": true} {
		c := parseContainer(t, "{State: {Status: exited, ExitCode: "+exitCode+"}, HostConfig: {RestartPolicy: {Name: always}}}")
		if got := r.wasStoppedByMove(t.Context(), c); got != want {
			t.Errorf("exit code %s: got %t, want %t", exitCode, got, want)
		}
	}
}
