package engine

import (
	"slices"
	"strings"
	"testing"
)

func TestCommasInPathsOfComposeAreKept(t *testing.T) {
	for _, c := range []struct {
		dir   string
		paths []string
	}{
		{"/srv/shop", nil},
		{"/srv/shop", []string{"/srv/shop/compose.yaml", "/srv/shop/compose.override.yaml"}},
		{"/srv/Photos, Videos", []string{"/srv/Photos, Videos/compose.yaml", "/srv/Photos, Videos/a,b.yaml"}},
		{"/srv/old.env,/shop", []string{"/srv/old.env,/shop/base", "/srv/old.env,/shop/prod"}},
		{"/srv/shop", []string{"/srv/shop/compose.yaml", "/srv/Photos,Videos/more.yaml"}},
		{"/srv/shop", []string{"/srv/shop/compose.yaml", "../Photos, Videos/more.yml", "base", "prod"}},
	} {
		label := strings.Join(c.paths, ",")
		got := ComposeProjectOf(map[string]string{
			"com.docker.compose.oneoff":                   "False",
			"com.docker.compose.project.working_dir":      c.dir,
			"com.docker.compose.project.config_files":     label,
			"com.docker.compose.project.environment_file": label,
		})
		if !slices.Equal(got.Files, c.paths) || !slices.Equal(got.EnvFiles, c.paths) {
			t.Errorf("%s: got %q and %q", label, got.Files, got.EnvFiles)
		}
	}
}
