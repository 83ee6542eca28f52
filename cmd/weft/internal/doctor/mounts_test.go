package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

// The engine crashes on start if the path in engine.source is missing, so doctor reports each path that may be missing
// after a boot.
func TestMountsThatMayVanishAtBootAreReported(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	write := func(path, text string) {
		t.Helper()
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{"run", "disk", "once", "fstab", "later", "unit"} {
		write(dir+"/docker.sock", "")
	}
	if err := os.Symlink("run", filepath.Join(root, "link")); err != nil {
		t.Fatal(err)
	}
	var mounts strings.Builder
	for dir, kind := range map[string]string{"run": "tmpfs", "once": "ext4", "fstab": "ext4", "later": "nfs", "unit": "xfs"} {
		fmt.Fprintf(&mounts, "30 22 0:1 / %s/%s rw shared:5 - %s none rw\n", root, dir, kind)
	}
	write("proc/self/mountinfo", "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n"+mounts.String())
	write("etc/fstab", fmt.Sprintf("# comment\nUUID=1 %s/fstab ext4 defaults 0 2\nnas:/x %[1]s/later nfs noauto 0 0\n", root))
	write("etc/systemd/system/multi-user.target.wants/unit.mount", "[Mount]\nWhere="+root+"/unit\n")
	for path, want := range map[string]string{
		"/dev/null": "", root + "/disk/docker.sock": "", root + "/fstab/docker.sock": "", root + "/unit/docker.sock": "",
		root + "/run/docker.sock": root + "/run is empty after a boot", root + "/link/docker.sock": root + "/run is empty after a boot",
		root + "/once/docker.sock": root + "/once is not in /etc/fstab", root + "/later/docker.sock": root + "/later is not in /etc/fstab",
		root + "/disk/none.sock": "it does not exist",
	} {
		write("docker/plugins/p1/config.json", fmt.Sprintf(`{"plugin":{"Enabled":true,"Name":"weft:latest","Config":{"Mounts":[
			{"Name":"sysctl","Source":"/none","Destination":"/sysctl/net"},{"Name":"engine","Source":%q,"Destination":"/engine.sock"}]}}}`, path))
		f := Facts{Roots: []string{filepath.Join(root, "docker")}, Engine: &engine.Engine{}, Client: engine.NewClient("/elsewhere.sock")}
		f.usualSocket = filepath.Join(root, "usual.sock")
		f.Mounts = f.mounts(root)
		list := checkMounts(f)
		if len(f.Mounts) != 1 || f.Mounts[0].Missing != want || (len(list) == 1) != (want != "") {
			t.Errorf("%s: %+v, want %q; found %v", path, f.Mounts, want, list)
		}
		// The engine creates its own socket before it starts plugins.
		f.Client.Socket = path
		if m := f.mounts(root); m[0].Missing != "" {
			t.Errorf("%s, where the engine answers: %q", path, m[0].Missing)
		}
	}
	write("docker/plugins/p1/config.json", `{"plugin":{"Enabled":false,"Config":{"Mounts":[{"Name":"engine","Source":"/none","Destination":"/engine.sock"}]}}}`)
	if m := (Facts{Roots: []string{filepath.Join(root, "docker")}}).mounts(root); m != nil {
		t.Errorf("a disabled plugin, which the engine does not start: %v", m)
	}
}

// Mounting the engine's own socket is safe even while the engine is down, when systemd may hold the socket in /run. The
// remedy names the engine's actual socket.
func TestMountOfEngineSocketIsSafe(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "proc/self"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "proc/self/mountinfo"), []byte("22 1 0:1 / / rw - tmpfs none rw\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	usual := filepath.Join(root, "usual.sock")
	for _, own := range []string{"", "/elsewhere.sock"} {
		if why := (Facts{Client: engine.NewClient(own), usualSocket: usual}).whyMissing(root, usual); why != "" {
			t.Errorf("the usual socket, and no answer at %q: %s", own, why)
		}
	}
	f := Facts{Engine: &engine.Engine{}, Client: engine.NewClient("/elsewhere.sock"), Mounts: []Mount{{"weft:latest", usual, "it does not exist"}}, usualSocket: usual}
	if list := checkMounts(f); len(list) != 1 || !strings.Contains(list[0].Do, "`weft set engine.source=/elsewhere.sock`") {
		t.Errorf("an engine with another socket: %+v", list)
	}
}
