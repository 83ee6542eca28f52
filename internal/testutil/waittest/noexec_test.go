package waittest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestMain(m *testing.M) { os.Exit(waittest.Run(m)) }

func TestTemporaryFilesAreInMemoryUnlessItIsNoexec(t *testing.T) {
	const variable = "WEFT_TEST_SHM_OPTION"
	if option := os.Getenv(variable); option != "" {
		inMemory := strings.HasPrefix(os.TempDir(), "/dev/shm/")
		if inMemory != (option == "exec") {
			t.Errorf("temporary files are in %s", os.TempDir())
		}
		return
	}
	netnstest.NeedRoot(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, option := range []string{"exec", "noexec"} {
		const script = `mount -n -t tmpfs -o "$0" tmpfs /dev/shm; exec "$@"`
		cmd := exec.Command("unshare", "--mount", "sh", "-ec", script, option, "./"+filepath.Base(self), "-test.run=^"+t.Name()+"$")
		cmd.Dir = filepath.Dir(self) // The mount may hide this path.
		cmd.Env = append(os.Environ(), "TMPDIR=", variable+"="+option)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("/dev/shm with %s: %v\n%s", option, err, out)
		}
	}
}
