package engine

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestSnapIsRecognizedBySystemOrDataRoot(t *testing.T) {
	for _, c := range []struct {
		system, dataRoot string
		want             bool
	}{
		{"Ubuntu Core 22", "/srv/docker", true},
		{"Ubuntu 24.04", "/var/snap/docker/common/var-lib-docker", true},
		{"Ubuntu 24.04", "/var/snapshots/docker", false},
	} {
		info := Info{OperatingSystem: c.system, DockerRootDir: c.dataRoot}
		if got := info.Snap(); got != c.want {
			t.Errorf("%+v: snap is %v", c, got)
		}
	}
}

func TestInfoRecognizesRootlessDocker(t *testing.T) {
	socket := serve(t, map[string]string{"/info": `{"SecurityOptions":["name=seccomp,profile=builtin","name=rootless"]}`})
	if info, err := NewClient(socket).Info(t.Context()); err != nil || !info.Rootless() {
		t.Errorf("got %+v, %v", info, err)
	}
}

func TestInfoAdvisesToStartDocker(t *testing.T) {
	_, err := NewClient(filepath.Join(t.TempDir(), "none")).Info(t.Context())
	if !strings.Contains(fmt.Sprint(err), "start Docker") {
		t.Errorf("got %v", err)
	}
}
