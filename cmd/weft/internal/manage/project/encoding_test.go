package project

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/input/inputtest"
)

func TestEncodingsThatComposeCannotReadAreRefusedWithTheCure(t *testing.T) {
	marked := string(inputtest.Files("A=1\n")["UTF-16LE"])
	unmarked := strings.TrimPrefix(marked, "\xff\xfe")
	for name, c := range map[string]struct {
		files    texts
		envFiles []string
		refused  string
	}{
		"Compose file without a mark": {texts{"compose.yaml": unmarked}, nil, "compose.yaml"},
		".env without a mark":         {texts{"compose.yaml": "", ".env": unmarked}, nil, ".env"},
		".env with a mark":            {texts{"compose.yaml": "", ".env": marked}, nil, ".env"},
		"--env-file":                  {texts{"compose.yaml": "", "prod.env": marked}, []string{"prod.env"}, "prod.env"},
	} {
		enterProject(t, c.files)
		err := (&Plan{options: Options{EnvFiles: c.envFiles, Env: func(string) string { return "" }}}).prepare(t.Context())
		got := fmt.Sprint(err)
		if !strings.HasPrefix(got, c.refused+": the text has NUL bytes") || !strings.HasSuffix(got, "save it as plain text in UTF-8") {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestMarkedComposeFileAndUnusedDotEnvMayBeUTF16(t *testing.T) {
	marked := string(inputtest.Files("name: shop\n")["UTF-16LE"])
	enterProject(t, texts{"compose.yaml": marked, ".env": marked, "prod.env": "A=1\n"})
	p := Plan{options: Options{EnvFiles: []string{"prod.env"}}, files: projectFiles{base: []string{"compose.yaml"}, dotEnv: ".env"}}
	if err := p.checkEncodings(); err != nil {
		t.Error(err)
	}
}
