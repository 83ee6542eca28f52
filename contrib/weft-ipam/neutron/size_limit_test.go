package neutron

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/input"
)

func TestOversizedCloudsFileIsRefusedInItsDefaultPlace(t *testing.T) {
	for _, c := range []struct {
		large    string
		variable map[string]string
	}{
		{"clouds.yaml", nil},
		{"clouds-public.yaml", nil},
		{"home/.config/openstack/secure.yaml", nil},
		{"xdg/openstack/secure.yaml", map[string]string{"XDG_CONFIG_HOME": "xdg"}},
		{"site/secure.yaml", map[string]string{"OS_CLIENT_CONFIG_FILE": "site/clouds.yaml"}},
	} {
		t.Chdir(t.TempDir())
		for _, path := range []string{"clouds.yaml", c.large} {
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Truncate(c.large, input.MaxFileSize+1); err != nil {
			t.Fatal(err)
		}
		common := map[string]string{"OS_CLOUD": "site", "HOME": "home"}
		_, _, _, err := credentials(Config{}, func(name string) string { return common[name] + c.variable[name] })
		if err == nil || !strings.Contains(err.Error(), c.large+": larger than 4 MiB") {
			t.Errorf("%s: got %v", c.large, err)
		}
	}
}
