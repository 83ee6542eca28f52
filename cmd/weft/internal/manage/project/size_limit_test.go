package project

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/internal/engine"
)

func TestLargeFilesAreRefusedBeforeComposeRuns(t *testing.T) {
	files := texts{
		"compose.yaml":          "\uFEFFinclude: [compose.yaml, {path: [db/compose.yaml]}]\r\n",
		"compose.override.yaml": "",
		".env":                  "",
		"db/compose.yaml":       "services: {copy: {extends: db}, db: {extends: {file: base.yaml, service: db}}}\n",
		"db/base.yaml":          "",
	}
	project := engine.ComposeProject{Name: "shop", Dir: ".", Files: []string{"compose.yaml", "compose.override.yaml"}}
	for name := range files {
		enterProject(t, files)
		if err := os.Truncate(name, 54e6); err != nil {
			t.Fatal(err)
		}
		errMigrate := (&Plan{options: Options{Env: noEnv}}).prepare(t.Context())
		_, errPin := NewPinPlan(t.Context(), PinOptions{Project: project})
		for _, err := range []error{errMigrate, errPin} {
			if !errors.Is(err, composefile.ErrTooLarge) || !strings.HasPrefix(err.Error(), name+": larger than 4 MiB") {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}

func TestEndlessFilesAreRefusedBeforeComposeRuns(t *testing.T) {
	bomb := "x-0: &a0 [a, b]\n"
	for i := range 40 {
		bomb += fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	const aliases, device = "too large once its YAML aliases are written out", "/dev/zero: a device"
	for name, c := range map[string]struct {
		files    texts
		envFiles []string
		want     string
	}{
		"alias bomb":           {texts{"compose.yaml": bomb}, nil, "compose.yaml: " + aliases},
		"in a later document":  {texts{"compose.yaml": "name: shop\n---\n" + bomb}, nil, "compose.yaml: " + aliases},
		"in an included file":  {texts{"compose.yaml": "include: [db.yaml]\n", "db.yaml": bomb}, nil, "db.yaml: " + aliases},
		"alias of itself":      {texts{"compose.yaml": "x-a: &a [*a]\n"}, nil, "compose.yaml: " + aliases},
		"device as env file":   {texts{"compose.yaml": ""}, []string{"/dev/zero"}, device},
		"a service's env_file": {texts{"compose.yaml": "services: {web: {env_file: [{path: /dev/zero}]}}\n"}, nil, device},
		"included device":      {texts{"compose.yaml": "include: [/dev/zero]\n"}, nil, device},
	} {
		enterProject(t, c.files)
		err := (&Plan{options: Options{EnvFiles: c.envFiles, Env: noEnv}}).prepare(t.Context())
		if err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
	if err := composefile.CheckSize(os.DevNull); err != nil {
		t.Errorf("the usual name of an empty env file: %v", err)
	}
}
